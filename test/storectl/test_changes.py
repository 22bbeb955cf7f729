"""Changes and their undo, from writes made up here.  Run by 572_undo_units.pl."""

import base64
import gzip
import json
import os
import random
import unittest
from argparse import Namespace
from copy import deepcopy
from datetime import UTC, datetime, timedelta
from unittest.mock import Mock, patch

from storectl.commands import undo as command
from storectl.errors import CommandError
from storectl.history import changes, diff
from storectl.history.coverage import Gap
from storectl.history.health import Health
from storectl.history.writes import Identity, Write
from storectl.kube import gitops, helm, managed_fields
from storectl.kube.client import ApiError
from storectl.kube.redaction import is_redacted, redact_embedded
from storectl.undo import api_change
from storectl.undo import change_coverage, change_plan, edits, execution, inversion, ownership
from storectl.undo.change import item_of
from storectl.undo.execution import Stage, Task
from storectl.undo.selection import Selection

SEED = int(os.environ.get("SEED") or 1)
START = datetime(2026, 3, 2, tzinfo=UTC)
GROUPS = {
    "CustomResourceDefinition": "apiextensions.k8s.io",
    "Deployment": "apps",
    "Gadget": "example.com",
    "StatefulSet": "apps",
}
OF_RELEASE = {"meta.helm.sh/release-name": "r", "meta.helm.sh/release-namespace": "shop"}


def owned(name, *paths, operation="Update", time="t"):
    tree = managed_fields.as_tree({tuple(f"f:{step}" for step in p.split(".")) for p in paths})
    return {
        "manager": name,
        "operation": operation,
        "apiVersion": "v1",
        "time": time,
        "fieldsV1": tree,
    }


def state(label, *managers, metadata=(), **fields):
    """The label has the form KIND/NAME or KIND/NAMESPACE/NAME."""
    kind, *namespace, name = label.split("/")
    own = {"name": name, "namespace": (namespace or ["shop"])[0], "uid": label}
    own |= {"managedFields": list(managers), **dict(metadata)}
    return {
        "apiVersion": f"{GROUPS.get(kind, '')}/v1".lstrip("/"),
        "kind": kind,
        "metadata": own,
        **fields,
    }


def write(seconds, before, after, revision=1):
    value = after or before
    names = value["kind"], value["metadata"]["namespace"], value["metadata"]["name"]
    event = "MODIFIED" if before and after else "ADDED" if after else "DELETED"
    identity = Identity("/r", GROUPS.get(names[0], ""), *names)
    return Write(START + timedelta(seconds=seconds), revision, identity, event, before, after)


def edit(seconds, label, manager, **more):
    sides = (
        state(label, owned(manager, "data", time=f"{seconds}{n}"), data=n, **more) for n in (1, 2)
    )
    return seconds, *sides


def create(seconds, label, manager, **more):
    return seconds, None, state(label, owned(manager, "data"), data=1, **more)


def delete(seconds, label, *managers, **more):
    return seconds, state(label, *managers, **more), None


def record(seconds, version, was, now):
    label = f"Secret/{helm.RECORD_PREFIX}r.v{version}"
    sides = (
        status and state(label, owned("Helm", time=status), metadata={"labels": {"status": status}})
        for status in (was, now)
    )
    return seconds, *sides


def ids(*events):
    """Return the ID of each write's change.  Their revisions count from 1."""
    writes = [write(*event, revision=n) for n, event in enumerate(events, 1)]
    found = changes.group(writes)
    return "".join(found[w.position].id if w.position in found else "-" for w in writes)


class Grouping(unittest.TestCase):
    def test_a_manager_acts_until_it_pauses_or_repeats_itself(self):
        a, b, c = (f"ConfigMap/{name}" for name in "abc")
        self.assertEqual(ids(edit(0, a, "x"), edit(1, b, "y"), edit(2, "Role/other/c", "x")), "121")
        self.assertEqual(ids(edit(0, a, "x"), edit(3, b, "x")), "12")
        self.assertEqual(
            ids(edit(0, a, "x"), edit(0, b, "x"), edit(1, a, "x"), edit(1, c, "x")), "1133"
        )
        self.assertEqual(ids(edit(0, a, "kube-controller-manager")), "-")

    def test_a_custom_resource_may_come_late_after_a_definition(self):
        definition = edit(0, "CustomResourceDefinition//orders.example.com", "x")
        late, later = edit(10, "Gadget/a", "x"), edit(20, "Gadget/b", "x")
        self.assertEqual(ids(definition, late, edit(11, "ConfigMap/a", "x"), later), "1114")
        self.assertEqual(ids(definition, edit(10, "ConfigMap/a", "x")), "12")
        self.assertEqual(ids(definition, edit(10, "Gadget/a", "y")), "12")
        self.assertEqual(ids(edit(0, "ConfigMap/a", "x"), late), "12")

    def test_a_late_deletion_does_not_join_the_change_of_a_definition(self):
        manager = "kubectl-client-side-apply"
        definition = edit(0, "CustomResourceDefinition//orders.example.com", manager)
        self.assertEqual(ids(definition, delete(1, "Gadget/a", owned(manager, "data"))), "11")
        self.assertEqual(ids(definition, delete(10, "Gadget/a", owned(manager, "data"))), "12")

    def test_a_late_creation_does_not_join_the_change_of_a_definition(self):
        definition = create(0, "CustomResourceDefinition//gadgets.example.com", "x")
        self.assertEqual(ids(definition, create(1, "Gadget/a", "x")), "11")
        second_run = create(5, "Gadget/a", "x"), edit(6, "ConfigMap/a", "x")
        self.assertEqual(ids(definition, *second_run), "122")

    def test_taints(self):
        def removal(key):
            return 0, state("Node//n", spec={"taints": [{"key": key}]}), state("Node//n", spec={})

        self.assertEqual(ids(removal("node.kubernetes.io/not-ready"), removal("gpu")), "-2")

    def test_applications_are_apart(self):
        def synced(name):
            tracking = {"annotations": {"argocd.argoproj.io/tracking-id": f"{name[0]}:x"}}
            return edit(0, f"ConfigMap/{name}", "argocd-controller", metadata=tracking)

        self.assertEqual(ids(*map(synced, ("a1", "b1", "a2"))), "121")

    def test_deletions(self):
        mine, applied = owned("me", "data"), owned("x", "data", operation="Apply")
        a, b, far = "ConfigMap/a", "ConfigMap/b", "ConfigMap/other/c"
        self.assertEqual(ids(delete(0, a), delete(1, b), delete(1, far)), "113")
        self.assertEqual(ids(delete(0, a, mine), delete(1, far, mine)), "11")
        self.assertEqual(ids(edit(0, a, "x"), delete(1, b, applied)), "11")
        self.assertEqual(ids(edit(0, a, "me"), delete(1, b, mine)), "12")
        self.assertEqual(ids(delete(0, a), create(50, a, "x"), create(51, b, "x")), "111")
        self.assertEqual(ids(delete(0, a), create(70, a, "x")), "12")

    def test_cascades(self):
        owner = {"ownerReferences": [{"uid": "Deployment/other/d"}]}
        space = delete(0, "Namespace//shop")
        self.assertEqual(ids(space, delete(90, "Secret/s"), delete(90, "Secret/other/s")), "113")
        again = create(70, "Namespace//shop", "x")
        self.assertEqual(ids(space, again, delete(90, "Secret/s")), "123")
        self.assertEqual(
            ids(delete(0, "Deployment/other/d"), delete(30, "Secret/s", metadata=owner)), "11"
        )
        self.assertEqual(
            ids(delete(0, "Secret/s", metadata=owner), delete(1, "Deployment/other/d")), "11"
        )

    def test_helm_operations(self):
        member = {"metadata": {"annotations": OF_RELEASE}}
        upgrade = (
            record(0, 1, "superseded", None),
            record(0, 3, None, "pending-upgrade"),
            edit(200, "Role/other/a", "helm", **member),
            edit(210, "ConfigMap/b", "kubectl-edit", **member),
            delete(220, "ConfigMap/c", **member),
            record(400, 2, "deployed", "superseded"),
            record(400, 3, "pending-upgrade", "deployed"),
        )
        self.assertEqual(ids(*upgrade, delete(410, "ConfigMap/d", **member)), "11141118")
        rollback = (
            record(401, 4, None, "pending-rollback"),
            edit(402, "Role/other/a", "helm", **member),
        )
        self.assertEqual(ids(*upgrade, *rollback), "111411188")


def any_value(rng, depth):
    names = """metadata managedFields fieldsV1 manager subresource annotations labels spec status
        conditions containerStatuses state waiting terminated reason type name f:spec k:{} v:1 i:0 .
        k:{"name":1} ownerReferences uid finalizers data release ingress kind""".split()
    if depth == 0 or rng.random() < 0.15:
        return rng.choice([None, 0, 1, "", "Secret", "True", True, [], {}])
    if rng.random() < 0.25:
        return [any_value(rng, depth - 1) for _ in range(2)]
    return {name: any_value(rng, depth - 1) for name in rng.sample(names, 6)}


class AnyShape(unittest.TestCase):
    def test_objects(self):
        rng = random.Random(SEED)

        def any_state(kind):
            value = state(f"{kind}/a", spec=any_value(rng, 2), status=any_value(rng, 3))
            for name in "managedFields", "annotations", "labels", "finalizers", "ownerReferences":
                value["metadata"][name] = any_value(rng, 3)
            return value

        writes, health = [], Health()
        for n in range(300):
            kind = rng.choice(["Pod", "Secret", "Deployment", "EndpointSlice", "Namespace"])
            before, after, live = (any_state(kind) for _ in range(3))
            writes.append(write(n, *rng.sample([before, after, None], 2), revision=n))
            self.assertTrue(all(health.transitions(writes[-1])))
            self.assertIsInstance(ownership.restored(before, after, live), list)
            self.assertIsNone(gitops.application_of(live) or helm.decode(live))
            self.assertIsInstance(is_redacted(redact_embedded(live)), bool)
        self.assertTrue(changes.group(writes))

    def test_sets_of_paths(self):
        rng = random.Random(SEED)
        for _ in range(200):
            paths = {
                tuple(rng.choices(["f:a", "f:b", "k:{}"], k=rng.randint(1, 3))) for _ in range(6)
            }
            self.assertEqual(
                managed_fields.paths_of({"fieldsV1": managed_fields.as_tree(paths)}), paths
            )

    def test_records_of_helm(self):
        rng, data = (
            random.Random(SEED),
            gzip.compress(b'{"info": {"status": "a"}, "manifest": "kind: X"}'),
        )

        def secret(data):
            release = base64.b64encode(base64.b64encode(data)).decode()
            return {"kind": "Secret", "data": {"release": release}}

        changed = secret(data) | {"data": helm.data_with_status(secret(data), "b")}
        self.assertEqual(
            (helm.decode(changed)["info"], helm.kinds_of(changed)), ({"status": "b"}, {"X"})
        )
        for _ in range(500):
            at = rng.randrange(len(data))
            damaged = secret(
                data[:at] + rng.randbytes(rng.randrange(3)) + data[at + rng.choice([1, 99]) :]
            )
            self.assertIsInstance(helm.decode(damaged) or {}, dict)
        with patch.object(helm, "MAX_RELEASE_BYTES", 10):
            self.assertIsNone(helm.decode(secret(data)))

    def test_long_lines(self):
        rng = random.Random(SEED)
        words = [f"word{n}," for n in range(900)]
        for _ in range(30):
            places = rng.sample(range(len(words)), 3)
            new = "".join(f"new{n}," if n in places else word for n, word in enumerate(words))
            for form in "{}", "first\n{}\nlast":
                text = "\n".join(
                    diff.lines({"a": form.format("".join(words))}, {"a": form.format(new)})
                )
                self.assertTrue(all(f"new{n}," in text and f"word{n}," in text for n in places))
                self.assertLess(len(text), 700)


def inverted(before, after, live, overwrites=False, is_autoscaled=False):
    sides = (state("Deployment/d", spec=spec) for spec in (before, after, live))
    result, conflicts = inversion.invert(*sides, overwrites=overwrites, is_autoscaled=is_autoscaled)
    return result["spec"], conflicts


class Inversion(unittest.TestCase):
    def test_changes_of_other_fields_commute(self):
        rng = random.Random(SEED)

        def changed(spec, edits):
            spec = deepcopy(spec)
            for name, value in edits.items():
                spec["map"].pop(name, None)
                index = next((i for i, e in enumerate(spec["env"]) if e["name"] == name), 99)
                spec["env"][index : index + 1] = [{"name": name, "value": value}] * bool(value)
                spec["map"] |= {name: value} if value else {}
            return spec

        def unordered(spec):
            return spec | {"env": sorted(spec["env"], key=str)}

        for _ in range(300):
            first, second = (
                {n: rng.randrange(3) for n in rng.sample(ns, 3)} for ns in ("abcd", "efgh")
            )
            base = changed(
                {"map": {}, "env": []}, {n: rng.randrange(3) for n in rng.sample("abcdefgh", 8)}
            )
            after = changed(base, first)
            self.assertEqual(inverted(base, after, after), (base, []))
            result, conflicts = inverted(base, after, changed(after, second))
            self.assertEqual((unordered(result), conflicts), (unordered(changed(base, second)), []))

    def test_conflicts(self):
        for before, after, live, path in (
            ({"a": 1}, {"a": 2}, {"a": 3}, "spec.a"),
            ({"a": 1}, {"a": 2}, {}, "spec.a"),
            ({}, {"a": 2}, {"a": 3}, "spec.a"),
            ({"a": [1]}, {"a": [1, 2]}, {"a": [1, 2, 3]}, "spec.a"),
            ({}, {"probe": {"port": 1, "s": 1}}, {"probe": {"port": 1, "s": 2}}, "spec.probe"),
            ({"c": []}, {"c": [{"name": "x"}]}, {"c": [{"name": "x", "image": 1}]}, "spec.c[x]"),
        ):
            self.assertEqual(inverted(before, after, live), (live, [path]))
            self.assertEqual(inverted(before, after, live, overwrites=True), (before, [path]))

    def test_a_removed_item_regains_its_place(self):
        a, b, c, d = ({"name": name} for name in "abcd")
        result = inverted({"env": [a, b, c]}, {"env": [a, c]}, {"env": [a, c, d]})
        self.assertEqual(result, ({"env": [a, b, c, d]}, []))

    def test_replicas(self):
        counts = [{"replicas": n} for n in (2, 3, 12)]
        self.assertEqual(inverted(*counts, overwrites=True, is_autoscaled=True), (counts[2], []))
        self.assertEqual(inverted(*counts[:2], counts[1], is_autoscaled=True), (counts[0], []))

    def test_a_kept_conflict_keeps_its_manager(self):
        before = state("C/c", owned("helm", "data.a", "data.b"), data={"a": 1, "b": 1})
        after = state("C/c", owned("edit", "data.a", "data.b"), data={"a": 2, "b": 2})
        live = state(
            "C/c", owned("storectl", "data.a"), owned("late", "data.b"), data={"a": 1, "b": 3}
        )
        expected = [owned("late", "data.b"), owned("helm", "data.a")]
        self.assertEqual(ownership.restored(before, after, live), expected)


def item(before, after):
    return item_of(Mock(), [write(0, deepcopy(before), deepcopy(after))])


def decided(before, after, live, choice=None):
    plan = change_plan.ChangePlan([item(before, after)], Mock(), choice)
    plan.decide(plan.steps[0], live)
    return plan


def action(*arguments):
    return decided(*arguments).states[0].action


class Plans(unittest.TestCase):
    def test_only_an_unchanged_object_without_data_is_deleted(self):
        new = state("ConfigMap/c", data=1)
        self.assertEqual(action(None, new, new), "delete")
        self.assertEqual(action(None, new, new | {"data": 2}), "conflict")
        self.assertEqual(action(None, new, new | {"data": 2}, "keep"), change_plan.KEPT)
        for value in (
            *(
                state(f"{kind}/a")
                for kind in ("Namespace", "PersistentVolume", "PersistentVolumeClaim")
            ),
            state(
                "StatefulSet/s",
                spec={"persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete"}},
            ),
            state("ConfigMap/c", metadata={"annotations": {"helm.sh/resource-policy": "keep"}}),
        ):
            self.assertEqual(action(None, value, value, "overwrite"), change_plan.HOLDS_DATA)

    def test_no_field_is_reverted_that_would_delete_volumes(self):
        def keeps(kind, common, old, new, **more):
            sides = [
                state(f"{kind}/a", spec=common | s, **more)
                for s in (old | {"x": 1}, new | {"x": 2})
            ]
            cluster = Mock(autoscaler_of=lambda _: None)
            cluster.resource.return_value.version = "v1"
            plan = decided(*sides, sides[1])
            undone, reverted = (
                plan.steps[0].wanted,
                edits.ApiObject(cluster, sides[0]).wanted(*sides),
            )
            self.assertEqual(undone["spec"], reverted["spec"])
            with patch.object(command, "warn"):
                is_kept = bool(command.check(plan, Namespace(partial=False)))
            self.assertEqual(undone["spec"], common | (new if is_kept else old) | {"x": 1})
            return is_kept

        for policy in "Retain", "Delete":
            common = {"replicas": 3, "persistentVolumeClaimRetentionPolicy": {"whenScaled": policy}}
            self.assertFalse(keeps("StatefulSet", common, {"replicas": 4}, {}))
            for old, new in ({"replicas": 1}, {"replicas": 3}), ({}, {"ordinals": {"start": 1}}):
                self.assertEqual(keeps("StatefulSet", common, old, new), policy == "Delete")
        old, new = ({"persistentVolumeReclaimPolicy": policy} for policy in ("Delete", "Retain"))
        self.assertTrue(keeps("PersistentVolume", {}, old, new, status={"phase": "Released"}))
        self.assertFalse(keeps("PersistentVolume", {}, old, new, status={"phase": "Bound"}))

    def test_a_secret_without_values_is_trusted_only_at_its_version(self):
        def secret(value, version, **more):
            return state(
                "Secret/s", metadata={"resourceVersion": version, **more}, data={"a": value}
            )

        stored, labeled = secret("(redacted 1)", "1"), {"labels": {"a": "b"}}
        self.assertEqual(action(None, stored, secret("YQ==", "1")), "delete")
        self.assertEqual(action(None, stored, secret("Yg==", "2")), "conflict")
        after = secret("(redacted 1)", "2", **labeled)
        self.assertEqual(action(stored, after, secret("YQ==", "3", **labeled)), "revert")
        for version in "23":
            live = secret("Yg==", version)
            self.assertIn(
                "not mirrored", action(stored, secret("(redacted 2)", "2"), live, "overwrite")
            )

    def test_an_embedded_secret_without_values_is_not_written(self):
        def gadget(generation):
            spec = {"kind": "Secret", "stringData": {"a": "hunter2"}}
            copy = {"kubectl.kubernetes.io/last-applied-configuration": json.dumps(spec)}
            return state(
                "Gadget/g", metadata={"generation": generation, "annotations": copy}, spec=spec
            )

        before, after = (redact_embedded(gadget(n)) for n in (1, 2))
        self.assertNotIn("hunter2", str(before))
        self.assertIn("not mirrored", action(before, after, gadget(2), "overwrite"))

    def test_nothing_is_written_with_a_conflict_or_a_loss(self):
        sides = [state("ConfigMap/c", data=n) for n in (1, 2, 3)]
        self.assertRaisesRegex(
            CommandError, "conflict", command.check, decided(*sides), Namespace(partial=True)
        )
        plan = decided(sides[0] | {"unreadable": "x"}, *sides[1:])
        self.assertRaisesRegex(
            CommandError, "cannot undo", command.check, plan, Namespace(partial=False)
        )
        self.assertEqual(len(command.check(plan, Namespace(partial=True))), 1)

    def test_other_owners_are_no_success(self):
        owned_before = state("ConfigMap/c", metadata={"ownerReferences": [{"name": "a"}]})
        orphan = state("ConfigMap/c")
        with patch.object(command, "warn"):
            problems = command.check(
                decided(owned_before, orphan, orphan), Namespace(partial=False)
            )
        self.assertRegex(problems[0], "ownerReferences")

    def test_the_cluster_is_checked_again_after_the_confirmation(self):
        writer, new = Mock(), state("ConfigMap/c")
        writer.cluster.check_unchanged.side_effect = CommandError("redirected")
        plan = decided(None, new, new)
        plan.select = Mock()
        prepared = Mock(), Mock(), Mock(), Mock(), plan, True
        with (
            patch.multiple(
                command, ApiChange=lambda *_: writer, settings=Mock(), show=Mock(), explain=Mock()
            ),
            patch.object(command.integrity, "on_any_member", lambda *_: prepared),
            self.assertRaisesRegex(CommandError, "redirected"),
        ):
            command.run(Mock(id="1", dry_run=False))
        writer.execute.assert_not_called()

    def test_only_an_unchanged_recreation_without_data_is_replaced(self):
        def validated(kind, is_recreated, later=2):
            sides = [state(f"{kind}/a", spec=n) for n in (1, 2)]
            plan = decided(*sides, sides[1] | ({"more": 1} if later != 2 else {}))
            plan.steps[0].item.is_recreated = is_recreated
            writer = api_change.ApiChange(Mock(), plan)
            writer.place = lambda _: Mock(write=Mock(side_effect=ApiError(422, b"immutable")))
            writer.validate(plan.steps[0])
            return plan.states[0].action == "replace"

        self.assertTrue(validated("ConfigMap", True))
        self.assertFalse(validated("ConfigMap", False))
        self.assertFalse(validated("ConfigMap", True, later=3))
        self.assertFalse(validated("PersistentVolumeClaim", True))

    def test_a_long_gap_of_its_kinds_makes_a_change_doubtful(self):
        def lacks(kind, seconds):
            gap = Gap("/r/", "relist", START, START + timedelta(seconds=seconds), 0, 9, "", kind)
            items, found = [item(state("ConfigMap/c"), None)], Mock(gaps=[gap])
            with (
                patch.object(change_coverage, "Visibility", lambda *_: Mock(caveat=lambda: None)),
                patch.multiple(change_coverage.completeness, unretained=lambda *_: [], warn=Mock()),
            ):
                return change_coverage.lacks(Mock(), None, Mock(is_unfinished=False), items, found)

        self.assertTrue(lacks("ConfigMap", 60))
        self.assertFalse(lacks("ConfigMap", 1) or lacks("Secret", 60))

    def test_a_release_with_kinds_that_are_not_mirrored_is_doubtful(self):
        def lacks(*copied):
            items = [item(*record(0, 1, None, "deployed")[1:])]
            with (
                patch.object(helm, "kinds_of", lambda _: {"Role", "Secret"}),
                patch.multiple(
                    change_coverage,
                    Visibility=lambda *_: Mock(caveat=lambda: None),
                    mirrored_kinds=lambda _: {"/r": {("", kind) for kind in copied}},
                ),
                patch.object(change_coverage.completeness, "unretained", lambda *_: []),
            ):
                change = Mock(facts=[], manager="Helm", is_unfinished=False)
                return change_coverage.lacks(Mock(), Mock(), change, items, Mock(gaps=[]))

        self.assertEqual(lacks("Secret"), ["these kinds of the release are not mirrored: Role"])
        self.assertEqual(lacks("Secret", "Role"), [])

    def test_a_hook_of_helm_runs_again_only_if_it_is_named(self):
        def selected(annotations, *included):
            pod = item(state("Pod/migrate", metadata={"annotations": annotations}), None)
            plan = change_plan.ChangePlan([pod], Mock(included=included, excluded=[]), None)
            plan.select(Selection("/r", [pod.state], None, 0, [], is_chosen=True))
            return pod.state.action

        hook = {"helm.sh/hook": "pre-upgrade"}
        self.assertEqual(selected(hook), change_plan.HOOK)
        self.assertEqual((selected({}), selected(hook, Mock())), ("restore", "restore"))

    def test_only_the_planned_object_is_deleted(self):
        seen = state("ConfigMap/c", metadata={"resourceVersion": "7"})
        cluster = Mock()
        cluster.writer.set_metadata = lambda _, live, **__: live
        cluster.client.get.return_value = seen | {"metadata": seen["metadata"] | {"uid": "other"}}
        place = edits.ApiObject(cluster, None, seen)
        self.assertRaisesRegex(CommandError, "changed after", edits.write, place, seen, Mock())
        cluster.client.get.return_value = seen
        edits.write(place, seen, Mock())
        (request,) = cluster.client.call.call_args_list
        self.assertEqual(
            request.args[3]["preconditions"], {"uid": "ConfigMap/c", "resourceVersion": "7"}
        )


class Order(unittest.TestCase):
    def perform(self, status, *plan):
        """A task is a stage, a label, and what it needs to succeed.  Return those that do."""
        done = []

        def attempt(label, needs):
            if needs and needs not in done:
                raise ApiError(status, b"refused")
            done.append(label)

        tasks = [
            Task(
                stage,
                "write",
                item(state(label), None).state,
                lambda a=label, b=needs: attempt(a, b),
            )
            for stage, label, needs in plan
        ]
        with patch.multiple(execution, RETRY_SECONDS=0, progress=Mock()):
            execution.perform(tasks, 0)
        return done

    def test_a_refused_object_follows_what_it_needs(self):
        plan = (
            (Stage.RECORDS, "Secret/record", None),
            (Stage.REMOVALS, "ConfigMap/new", None),
            (Stage.CONFIGURATION, "Secret/s", "Deployment/hook"),
            (Stage.WORKLOADS, "StatefulSet/db", None),
            (Stage.WORKLOADS, "Deployment/hook", None),
        )
        expected = [
            "Deployment/hook",
            "Secret/s",
            "StatefulSet/db",
            "ConfigMap/new",
            "Secret/record",
        ]
        self.assertEqual(self.perform(500, *plan), expected)
        self.assertEqual(self.perform(403, *plan), [])

    def test_nothing_is_deleted_after_a_failure(self):
        plan = (Stage.CUSTOM, "Gadget/old", "never"), (Stage.REMOVALS, "Gadget/new", None)
        self.assertEqual(self.perform(403, *plan), [])


if __name__ == "__main__":
    unittest.main()
