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
    driver = connection.connection.driver_connection
    object_session(written).info.setdefault("written", []).append((written, driver))


def note_versions(session: Session) -> None:
    """Keep the resourceVersion current, so that only another writer causes a conflict."""
    for written, driver in session.info.pop("written", []):
        version = driver.info.parameter_status("store.committed_version")
        written.object["metadata"]["resourceVersion"] = version


event.listen(ConfigMap, "after_insert", note_write)
event.listen(ConfigMap, "after_update", note_write)
event.listen(KeepingSession, "after_commit", note_versions)
event.listen(KeepingSession, "after_rollback", lambda session: session.info.pop("written", None))
