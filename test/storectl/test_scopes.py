"""The decisions about grants and recordings.  Run by 746_scope_units.pl."""

import os
import tempfile
import unittest
from argparse import Namespace
from itertools import product
from unittest.mock import Mock, patch

from storectl.access.scope import Grant
from storectl.errors import CommandError
from storectl.keys import NO_END
from storectl.recording import recorder, settings

BOUNDS = (b"/", b"/a", b"/a/", b"/a/x", b"/a0", b"/ab/", b"/b/", b"0")
KEYS = (b".", *BOUNDS, b"/a/y", b"/a1", b"/ab0", b"/b", b"/b0", b"1")
ORIGINS = ("sql", "/a", "/ab", "/x")
OBJECTS = list(product(("", "apps", "x"), ("Pod", "Secret", "X"), ("", "shop", "x"), ORIGINS))
KEY_GRANTS = [
    Grant("app", "read-keys", key=key, range_end=end)
    for key, end in product((b"", *BOUNDS), (None, NO_END, *BOUNDS))
    if end in (None, NO_END) or key < end
]
OBJECT_GRANTS = [
    Grant("app", "read", *scope)
    for scope in product(
        (None, "", "apps"), (None, "Pod", "Secret"), (None, "", "shop"), (None, "sql", "/a", "/ab")
    )
]


def keys_of(grant):
    if grant.range_end is None:
        return {key for key in KEYS if key.startswith(grant.key)}
    last = b"\xff" if grant.range_end == NO_END else grant.range_end
    return {key for key in KEYS if grant.key <= key < last}


def objects_of(grant):
    return {
        (group, kind, namespace, origin)
        for group, kind, namespace, origin in OBJECTS
        if grant.api_group in (None, group)
        and grant.namespace in (None, namespace)
        and (kind == grant.kind if grant.kind else kind != "Secret")
        and (origin == grant.origin if grant.origin else origin != "sql")
    }


class Grants(unittest.TestCase):
    def test_a_grant_covers_those_that_allow_no_more(self):
        for grants, allowed in (KEY_GRANTS, keys_of), (OBJECT_GRANTS, objects_of):
            sets = {grant: allowed(grant) for grant in grants}
            for one, other in product(grants, repeat=2):
                self.assertEqual(one.covers(other), sets[one] >= sets[other], (one, other))

    def test_a_grant_covers_none_of_another_role_or_access(self):
        self.assertFalse(Grant("app", "read").covers(Grant("other", "read")))
        self.assertFalse(Grant("app", "read").covers(Grant("app", "write")))

    def test_a_tenant_has_only_the_grants_within_its_prefix(self):
        for grant in KEY_GRANTS:
            is_inside = all(key.startswith(b"/a/") for key in keys_of(grant))
            self.assertEqual(grant.is_in(b"/a/"), is_inside, grant)
        for grant in OBJECT_GRANTS:
            self.assertEqual(grant.is_in(b"/a/"), grant.origin == "/a", grant)


class Recordings(unittest.TestCase):
    def setUp(self):
        home = self.enterContext(tempfile.TemporaryDirectory())
        self.enterContext(patch.dict(os.environ, XDG_DATA_HOME=home))
        self.record("/prod", "prod")

    def record(self, origin, context):
        settings.Recording(origin, "config", context, "none").save()

    def chosen(self, current="elsewhere", **given):
        options = Namespace(**{"origin": None, "context": None, "kubeconfig": None} | given)
        with patch.object(settings, "current_context", return_value=current):
            recording = settings.find(options)
        return recording and recording.origin

    def assert_refused(self, **given):
        with self.assertRaisesRegex(CommandError, "choose one"):
            self.chosen(**given)

    def test_the_only_one_is_used_unless_another_cluster_is_named(self):
        self.assertEqual(self.chosen(), "/prod")
        self.assert_refused(context="test")
        self.assertIsNone(self.chosen(kubeconfig="other"))
        self.assertIsNone(self.chosen(origin="/test"))

    def test_one_of_several_must_be_named(self):
        self.record("/test", "test")
        self.assert_refused()
        self.assertEqual(self.chosen(current="test"), "/test")
        self.assertEqual(self.chosen(current="test", context="prod"), "/prod")
        self.assertEqual(self.chosen(current="test", origin="/prod"), "/prod")

    def test_two_of_one_context_need_the_origin(self):
        self.record("/second", "prod")
        self.assert_refused(context="prod")
        self.assertEqual(self.chosen(context="prod", origin="/second"), "/second")

    def test_a_start_is_reported_only_after_all_kinds_are_verified(self):
        target = Mock(now=lambda: 0)
        statuses = [Mock(state="recording", synced_at=60, is_verified=v) for v in (False, True)]

        def spawn(*_, **__):
            target.state.owner = "new"
            return Mock(poll=lambda: None)

        status_of = Mock(side_effect=statuses)
        with patch.multiple(recorder, stop=Mock(), spawn=spawn, status_of=status_of):
            self.assertTrue(recorder.restart(Mock(), target, relist=False).is_verified)


if __name__ == "__main__":
    unittest.main()
