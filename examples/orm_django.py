"""The view of orm.sql as a Django model.  Import this after django.setup()."""

from typing import Any

from django.db import connections, models


class ConfigMap(models.Model):  # type: ignore[misc]
    name = models.TextField(primary_key=True)
    object = models.JSONField()

    class Meta:
        app_label = "shop"
        db_table = "shop_configmaps"
        managed = False


def note_write(instance: ConfigMap, using: str, **_others: Any) -> None:
    """Keep the resourceVersion current, so that only another writer causes a conflict."""
    connection = connections[using]

    def note_version() -> None:
        version = connection.connection.info.parameter_status("store.committed_version")
        instance.object["metadata"]["resourceVersion"] = version

    connection.on_commit(note_version)
    if connection.in_atomic_block:
        # Run before the other callbacks, which could commit a later version.
        connection.run_on_commit.insert(0, connection.run_on_commit.pop())


models.signals.post_save.connect(note_write, sender=ConfigMap)
