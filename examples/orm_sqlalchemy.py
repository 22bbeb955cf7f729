"""The view of orm.sql for SQLAlchemy, with sessions that keep their objects after a commit."""

from typing import Any

from sqlalchemy import Column, Text, event
from sqlalchemy.dialects.postgresql import JSONB
from sqlalchemy.orm import Session, declarative_base, object_session, sessionmaker

Base = declarative_base()
KeepingSession = sessionmaker(expire_on_commit=False)


class ConfigMap(Base):  # type: ignore[misc,valid-type]
    __tablename__ = "shop_configmaps"

    name = Column(Text, primary_key=True)
    object = Column(JSONB)


def note_write(_mapper: Any, connection: Any, written: ConfigMap) -> None:
    """SQLAlchemy also calls this for an unchanged object, for which it has sent no UPDATE."""
    session, driver = object_session(written), connection.connection.driver_connection
    if session.is_modified(written):
        session.info.setdefault("written", []).append((written.object, driver))


def note_versions(session: Session) -> None:
    """Keep the resourceVersion current, so that only another writer causes a conflict."""
    if not session.in_nested_transaction():
        for written, driver in session.info.get("written", []):
            version = driver.info.parameter_status("store.committed_version")
            written["metadata"]["resourceVersion"] = version


def forget_writes(session: Session, transaction: Any) -> None:
    if transaction.parent is None:
        session.info.pop("written", None)


event.listen(ConfigMap, "after_insert", note_write)
event.listen(ConfigMap, "after_update", note_write)
event.listen(KeepingSession, "after_commit", note_versions)
event.listen(KeepingSession, "after_transaction_end", forget_writes)
