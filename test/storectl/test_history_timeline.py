"""What a timeline shows and hides, from writes made up here.  Run by 550_timeline_units.pl."""

import json
import random
import re
import tempfile
import unittest
from datetime import UTC, datetime, timedelta
from html.parser import HTMLParser
from pathlib import Path
from unittest.mock import Mock, patch

from storectl.errors import CommandError
from storectl.history import entries, page, report, text, writes
from storectl.history.coverage import Gap, gap_warnings
from storectl.history.query import Query, Selection
from storectl.secrecy import LAST_APPLIED
from storectl.history.writes import Identity, Write

START = datetime(2026, 3, 2, tzinfo=UTC)
GROUPS = dict.fromkeys(("Deployment", "ReplicaSet", "StatefulSet"), "apps")
GROUPS |= dict.fromkeys(("Job", "CronJob"), "batch")
MARKUP = '</script><img src=x onerror="document.title=1"><!--<script>$style\u202e\x1b'


def state(label, owner=None, metadata=(), **fields):
    """The label and the owner have the form KIND/NAME, and serve as uids."""
    kind, _, name = label.partition("/")
    own = {"name": name, "uid": label, "creationTimestamp": "2026-03-01T00:00:00Z"}
    if owner:
        owner_kind, owner_name = owner.split("/")
        version = f"{GROUPS.get(owner_kind, '')}/v1"
        reference = {"apiVersion": version, "kind": owner_kind, "name": owner_name, "uid": owner}
        own["ownerReferences"] = [reference]
    return {"kind": kind, "metadata": own | dict(metadata), **fields}


def scaled(label, owner, old, new, **more):
    before = state(label, owner, spec={"replicas": old})
    return before, state(label, owner, spec={"replicas": new}, **more)


def timeline(*pairs, step=10, gaps=(), shows_noise=False, warnings=()):
    """Each pair holds the states before and after a write."""
    until = START + timedelta(seconds=step * len(pairs))
    query = Query("Namespace shop", [Selection("shop")], None, None, START, until, 9, shows_noise)
    collector = entries.Collector(query, list(gaps))
    made = []
    for n, (before, after) in enumerate(pairs):
        kind, name = (after or before)["kind"], (after or before)["metadata"]["name"]
        identity = Identity("/r", GROUPS.get(kind, ""), kind, "shop", name)
        event = "MODIFIED" if before and after else "ADDED" if after else "DELETED"
        at = START + timedelta(seconds=n * step)
        made.append(Write(at, n + 1, identity, event, before, after))
    collector.collect(made)
    lanes = report.arrange(Mock(rows=Mock(return_value=[])), collector)
    return report.Report(query, lanes, dict(collector.hidden), list(warnings))


def shown(*pairs, **options):
    changes = timeline(*pairs, **options).chronological()
    return [f"{e.identity.name} {e.action}" for _, e in changes]


def printed(result, full=False):
    return "\n".join(line for _, line in text.lines(result, full=full))


def deleted_pod(name, owner="ReplicaSet/r", **fields):
    return state(f"Pod/{name}", owner, **fields), None


class Noise(unittest.TestCase):
    SHRINK = scaled("ReplicaSet/r", "Deployment/d", 3, 2)

    def test_a_scale_down_explains_only_as_many_deletions(self):
        self.assertEqual(shown(self.SHRINK, deleted_pod("a"), deleted_pod("b")), ["b deleted"])
        self.assertEqual(shown(self.SHRINK, deleted_pod("a", "ReplicaSet/x")), ["a deleted"])
        self.assertEqual(shown(self.SHRINK, deleted_pod("a"), step=3600), ["a deleted"])

    def test_a_mirror_may_record_the_effect_first(self):
        self.assertEqual(shown(deleted_pod("a"), self.SHRINK, step=1), [])
        self.assertEqual(shown(deleted_pod("a"), self.SHRINK), ["a deleted"])

    def test_an_eviction_is_shown(self):
        condition = {"type": "DisruptionTarget", "status": "True", "reason": "Preemption"}
        result = timeline(self.SHRINK, deleted_pod("a", status={"conditions": [condition]}))
        self.assertRegex(printed(result), r"Deployment d\n.*Pod a deleted \(Preemption")

    def test_a_rollout_explains_only_older_pods(self):
        rollout = [state("StatefulSet/s", spec={"template": n}) for n in (1, 2)]
        newer = {"creationTimestamp": "2026-03-02T00:00:00Z"}
        pods = deleted_pod("a", "StatefulSet/s"), deleted_pod("b", "StatefulSet/s", metadata=newer)
        self.assertEqual(shown(rollout, *pods), ["s modified", "b deleted"])

    def test_children_follow_their_owner(self):
        child = state("ReplicaSet/r", "Deployment/d", spec={"replicas": 1}), None
        self.assertEqual(shown(child, deleted_pod("a")), ["r deleted"])
        self.assertEqual(shown((state("Deployment/d"), None), child), ["d deleted"])

    def test_owned_objects_can_matter(self):
        by_hand = {"managedFields": [{"manager": "kubectl", "subresource": "scale"}]}
        disowned = {"managedFields": [{"fieldsV1": {"f:spec": {"f:selector": {}}}}]}
        for pair in (
            scaled("ReplicaSet/r", "Deployment/d", 3, 0, metadata=by_hand),
            scaled("ReplicaSet/r", "Deployment/d", 3, 0, metadata=disowned),
            scaled("ReplicaSet/r", None, 3, 0),
            scaled("StatefulSet/s", "Cache/c", 3, 0),
            (None, state("Pod/bare")),
            (None, state("Pod/static", "Node/n")),
            (None, state("Endpoints/manual")),
            [state("Pod/a", "ReplicaSet/r", spec={"ephemeralContainers": n}) for n in ([], [{}])],
            [state("Pod/a", "ReplicaSet/r", {"labels": {"app": n}}) for n in "ab"],
            (state("Job/running", "CronJob/c"), None),
            [state("Secret/s", unreadable="encrypted")] * 2,
        ):
            self.assertEqual(len(shown(pair)), 1, pair)

    def test_hidden_writes_are_counted_and_can_be_shown(self):
        done = state("Job/j", "CronJob/c", status={"conditions": [{"type": "Complete"}]})
        running = state("Job/j", "CronJob/c")
        pairs = (None, running), (running, done), (done, None)
        self.assertRegex(timeline(*pairs).summary, r"^No changes. Hidden: 1 status.* 2 routine")
        self.assertEqual(shown(*pairs, shows_noise=True), ["j added", "j modified", "j deleted"])

    def test_a_slow_deletion_has_two_entries(self):
        ending = state("Service/s", metadata={"deletionTimestamp": "now"})
        pairs = (state("Service/s"), ending), (ending, None)
        self.assertEqual(shown(*pairs), ["s deleted"])
        self.assertEqual(shown(*pairs, step=600), ["s terminating", "s deleted"])

    def test_an_initial_copy_adds_nothing(self):
        gaps = [Gap("/r/", "initial copy", None, START, 0, 1)]
        gaps.append(Gap("/r/", "relist", START, START, 1, 2))
        result = timeline(*((None, state(f"Service/{name}")) for name in "abc"), gaps=gaps)
        self.assertEqual(
            [(entry.identity.name, entry.notes) for _, entry in result.chronological()],
            [("b", ["time uncertain: relist"]), ("c", [])],
        )

    def test_an_outage_has_one_warning(self):
        gaps = [Gap("/r/", "delay", START, START, n, 30, "", f"Kind{n}") for n in range(20)]
        gaps.append(Gap("/r/", "delay", START, None, 40, None, "", "Pod"))
        first, second = gap_warnings(gaps)
        self.assertRegex(first + second, "of 20 kinds of objects.*of Pod objects .* to now")

    def test_objects_of_any_shape(self):
        rng = random.Random(42)
        names = """spec replicas template status conditions phase type kind name uid manager
            ownerReferences managedFields labels annotations deletionTimestamp creationTimestamp"""

        def value(depth):
            if depth == 0 or rng.random() < 0.2:
                return rng.choice([None, 1, 2, "", "ReplicaSet", "2026-01-01", True, [], {}])
            if rng.random() < 0.25:
                return [value(depth - 1)]
            return {name: value(depth - 1) for name in rng.sample(names.split(), 4)}

        def any_state(kind):
            metadata = {name: value(2) for name in rng.sample(names.split(), 6)} | {"name": "x"}
            return {"kind": kind, "metadata": metadata, "spec": value(2), "status": value(2)}

        kinds = rng.choices([*GROUPS, "Pod", "Endpoints", "Secret"], k=600)
        pairs = [rng.sample([any_state(kind), any_state(kind), None], 2) for kind in kinds]
        result = timeline(*pairs)
        self.assertEqual(len(result.chronological()) + sum(result.hidden.values()), len(pairs))
        self.assertTrue(printed(result, full=True) and page.render(result))


class Limits(unittest.TestCase):
    def test_the_newest_entries_are_kept(self):
        pairs = [(None, state(f"Service/{name}", spec="x" * 100)) for name in "abc"]
        for limit in {"MAX_ENTRIES": 2}, {"MAX_CHARACTERS": 400}:
            with patch.multiple(entries, **limit):
                self.assertEqual(shown(*pairs), ["b added", "c added"])

    def test_shortened_output_says_so(self):
        result = timeline(*(scaled("Deployment/d", None, n, n + 1) for n in range(20)))
        self.assertRegex(printed(result), r"3 -> 4\n  \.\.\. 12 more .*--full.*\n.*\n.*16 -> 17")
        self.assertEqual(printed(result, full=True).count("->"), 20)
        result = timeline([state("ConfigMap/c", data=f"{word}\n" * 50) for word in "ab"])
        self.assertIn("... 62 more lines (--full)", printed(result))

    def test_values_that_python_cannot_handle(self):
        self.assertTrue(writes.parse('{"a":' * 128 + "1" + "}" * 128))
        for value in "[" * 500 + "]" * 500, "[" * 50000 + "]" * 50000, "9" * 5000:
            self.assertIsNone(writes.parse(f'{{"a": {value}}}'))


class Page(unittest.TestCase):
    def test_text_stays_text(self):
        odd = state(f"ConfigMap/{MARKUP}", data={MARKUP: f"{MARKUP}\n{MARKUP}"})
        source, tags = page.render(timeline((None, odd), warnings=[MARKUP])), []
        parser = HTMLParser()
        parser.handle_starttag = lambda tag, _: tags.append(tag)
        parser.feed(source)
        self.assertEqual((tags.count("script"), tags.count("img")), (2, 0))
        data = json.loads(re.search(r'application/json">(.*?)</script', source)[1])
        self.assertEqual(data["entries"][0]["name"], MARKUP[:-2] + r"\u202e\x1b")

    def test_the_policy_allows_only_the_page_itself(self):
        source = page.render(timeline())
        policy = re.search(r'Content-Security-Policy" content="(.*?)"', source)[1]
        self.assertTrue(policy.startswith("default-src 'none';"))
        for tag in "script", "style":
            digest = page.source_hash(re.search(f"<{tag}>(.*?)</{tag}>", source, re.DOTALL)[1])
            self.assertIn(f"{tag}-src '{digest}';", policy)

    def test_secrets_stay_hidden(self):
        old, new = (
            state("Secret/s", None, {"annotations": {LAST_APPLIED: v, "a": v}}, data={"k": v})
            for v in ("hunter2", "hunter3")
        )
        kindless = {"data": {"other": "hunter4"}}
        result = timeline((None, old), (old, new), (kindless, new), (new, None), shows_noise=True)
        for output in page.render(result), printed(result, True), str(text.document(result)):
            self.assertIn("data.k: changed (hidden)", output)
            self.assertNotRegex(output, "hunter|[0-9a-f]{64}")

    def test_the_status_of_a_secret_is_no_symptom(self):
        failed = {"conditions": [{"type": "Failed", "status": "True", "message": "hunter2"}]}
        for kind, is_shown in ("Job", True), ("Secret", False):
            result = timeline((state(f"{kind}/s"), state(f"{kind}/s", status=failed)))
            self.assertEqual("hunter2" in str(text.document(result)), is_shown)

    def test_a_record_of_helm_stays_hidden(self):
        record = state("ConfigMap/sh.helm.release.v1.shop.v1", data={"release": "hunter2"})
        output = printed(timeline((None, record)), full=True)
        self.assertRegex(output, r"(?s)\A(?!.*hunter).*release: \(hidden\)")

    def test_the_file_is_private_and_whole(self):
        with tempfile.TemporaryDirectory() as directory:
            path = Path(directory, "page.html")
            path.write_text("old")
            path.chmod(0o644)
            with patch("os.fsync", side_effect=OSError), self.assertRaises(OSError):
                page.write(timeline(), path)
            self.assertEqual([each.read_text() for each in path.parent.iterdir()], ["old"])
            page.write(timeline(), path)
            self.assertEqual(path.stat().st_mode & 0o777, 0o600)
            self.assertRaises(CommandError, page.check_path, path.parent)

    def test_only_a_page_or_an_empty_file_is_replaced(self):
        with tempfile.TemporaryDirectory() as directory:
            path = Path(directory, "page.html")
            page.check_path(path)
            for content in "", page.render(timeline()), "\n<HTML></HTML>":
                path.write_bytes(content.encode())
                page.check_path(path)
            for content in b"notes", b"\xff\0<!DOCTYPE html>":
                path.write_bytes(content)
                self.assertRaisesRegex(CommandError, "not an HTML page", page.check_path, path)
            detour = Path(directory, "missing/../page.html")
            self.assertRaisesRegex(CommandError, "does not exist", page.check_path, detour)


if __name__ == "__main__":
    unittest.main()
