"""The models of examples/ on the server that libpq's variables name.  733_orms.pl runs this."""

import unittest

import django
import sqlalchemy
from django.conf import settings
from django.db import OperationalError, transaction
from sqlalchemy.dialects.postgresql import JSONB, insert

DATABASE = {"ENGINE": "django.db.backends.postgresql", "NAME": "postgres"}
settings.configure(DATABASES={"default": DATABASE}, TIME_ZONE="UTC")
django.setup()

import orm_django  # noqa: E402
import orm_sqlalchemy  # noqa: E402

ENGINE = sqlalchemy.create_engine("postgresql:///postgres")


def manifest(name, value):
    metadata = {"name": name, "namespace": "shop"}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"v": value}}


def stored(name):
    with ENGINE.connect() as connection:
        query = "SELECT store.get('ConfigMap', :name, 'shop') #>> '{data,v}'"
        return connection.execute(sqlalchemy.text(query), {"name": name}).scalar()


class Django(unittest.TestCase):
    model = orm_django.ConfigMap

    def setUp(self):
        self.model.objects.all().delete()

    def save(self, item, value):
        item.object["data"]["v"] = value
        item.save()
        self.assertEqual(stored(item.name), value)

    def test_create_save_delete(self):
        item = self.model.objects.create(name="a", object=manifest("a", "1"))
        for each in (item, self.model.objects.get(name="a")):
            each.refresh_from_db()
            for value in ("2", "2", "3"):
                self.save(each, value)
        self.assertEqual(item.delete()[0], 1)
        self.assertIsNone(stored("a"))

    def test_save_in_transactions(self):
        item = self.model.objects.create(name="a", object=manifest("a", "1"))
        for value in ("2", "3"):
            with transaction.atomic():
                item.save()
                item.object["data"]["v"] = value
                item.save()
            self.assertEqual(stored("a"), value)

    def interfere(self):
        self.save(self.model.objects.get(name="a"), "theirs")

    def assert_conflicts(self, item):
        with self.assertRaises(OperationalError) as caught:
            self.save(item, "mine")
        self.assertEqual((caught.exception.__cause__.pgcode, stored("a")), ("40001", "theirs"))

    def test_other_writer_conflicts(self):
        item = self.model.objects.create(name="a", object=manifest("a", "1"))
        self.interfere()
        item.save(update_fields=[])
        self.assert_conflicts(item)

    def test_other_callback_conflicts(self):
        with transaction.atomic():
            transaction.on_commit(self.interfere)
            item = self.model.objects.create(name="a", object=manifest("a", "1"))
        self.assert_conflicts(item)

    def test_upsert(self):
        for value, is_new in (("1", True), ("2", False)):
            defaults = {"object": manifest("a", value)}
            item, created = self.model.objects.update_or_create(name="a", defaults=defaults)
            self.assertEqual((created, stored("a")), (is_new, value))
        self.save(item, "3")


class SQLAlchemy(unittest.TestCase):
    model = orm_sqlalchemy.ConfigMap

    def setUp(self):
        self.session = self.enterContext(orm_sqlalchemy.KeepingSession(bind=ENGINE))
        self.session.query(self.model).delete()
        self.session.commit()

    def save(self, item, value):
        item.object = {**item.object, "data": {"v": value}}
        self.session.commit()
        self.assertEqual(stored(item.name), value)

    def test_create_save_delete(self):
        self.session.add(item := self.model(name="a", object=manifest("a", "1")))
        self.session.commit()
        self.save(item, "2")
        self.session.refresh(item)
        for value in ("3", "4"):
            self.save(item, value)
        self.session.delete(item)
        self.session.commit()
        self.assertIsNone(stored("a"))

    def test_savepoint(self):
        self.session.add(item := self.model(name="a", object=manifest("a", "1")))
        self.session.commit()
        with self.session.begin_nested():
            item.object = {**item.object, "data": {"v": "2"}}
        self.session.begin_nested().rollback()
        self.session.commit()
        self.save(item, "3")

    def test_other_writer_conflicts(self):
        self.session.add(item := self.model(name="a", object=manifest("a", "1")))
        self.session.commit()
        orm_django.ConfigMap.objects.update(object=manifest("a", "theirs"))
        item.object = dict(item.object)
        self.session.add(self.model(name="b", object=manifest("b", "1")))
        self.session.commit()
        with self.assertRaises(sqlalchemy.exc.OperationalError) as caught:
            self.save(item, "mine")
        self.assertEqual((caught.exception.orig.pgcode, stored("a")), ("40001", "theirs"))

    def test_upsert(self):
        column = sqlalchemy.column("object", JSONB)
        view = sqlalchemy.table("writable_resources", column, schema="store")
        key = ["api_group", "version", "kind", "namespace", "name"]
        for value in ("1", "2"):
            new = insert(view).values(object=manifest("a", value))
            change = {"object": new.excluded.object}
            self.session.execute(new.on_conflict_do_update(index_elements=key, set_=change))
            self.session.commit()
            self.assertEqual(stored("a"), value)
        self.save(self.session.merge(self.model(name="a", object=manifest("a", "3"))), "4")


if __name__ == "__main__":
    unittest.main()
