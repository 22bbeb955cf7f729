"""The view of orm.sql as a Django model.  Import this after django.setup()."""

from typing import Any

from django.db import connection, models, transaction


class ConfigMap(models.Model):  # type: ignore[misc]
    name = models.TextField(primary_key=True)
    object = models.JSONField()

    class Meta:
        app_label = "shop"
        db_table = "shop_configmaps"
        managed = False

    def save(self, *arguments: Any, **options: Any) -> None:
        """Keep the resourceVersion current, so that only another writer causes a conflict."""
        super().save(*arguments, **options)
        transaction.on_commit(self.note_version)

    def note_version(self) -> None:
        version = connection.connection.info.parameter_status("store.committed_version")
        self.object["metadata"]["resourceVersion"] = version
