"""The differences that "storectl history" prints.  Run by 550_timeline_units.pl."""

import json
import random
import unittest
from decimal import Decimal

from storectl.history import diff
from storectl.secrecy import LAST_APPLIED, conceal_text


def lines(before, after):
    return list(diff.lines(before, after))


def secret(value, **more):
    annotations = {LAST_APPLIED: value, "kapp.k14s.io/original": value}
    metadata = {"name": "db", "annotations": annotations}
    return {"kind": "Secret", "metadata": metadata, "data": {"password": value}, **more}


def random_value(rng, depth=0):
    shape = rng.randrange(4 if depth < 3 else 2)
    if shape < 2:
        return rng.choice([0, 1, True, False, None, "", "a", "1", "a\nb", "a\nb\n", "\n\nb"])
    items = [random_value(rng, depth + 1) for _ in range(rng.randrange(4))]
    return items if shape == 2 else {rng.choice(["name", "port", "kind"]): v for v in items}


class Diff(unittest.TestCase):
    def test_lists_are_compared_by_key(self):
        web = {"name": "web", "image": "web:1", "env": [{"name": "A", "value": "1"}]}
        new = web | {"image": "web:2", "env": [{"name": "B"}, *web["env"]]}
        self.assertEqual(
            lines({"containers": [web]}, {"containers": [{"name": "proxy"}, new]}),
            [
                '+ containers[web].env[B]: {name: "B"}',
                '~ containers[web].image: "web:1" -> "web:2"',
                '+ containers[proxy]: {name: "proxy"}',
            ],
        )

    def test_a_key_can_have_two_fields(self):
        tcp, udp = ({"port": 53, "protocol": name} for name in ("TCP", "UDP"))
        self.assertEqual(
            lines({"ports": [tcp, udp]}, {"ports": [udp | {"nodePort": 1}]}),
            ['- ports[53/TCP]: {port: 53, protocol: "TCP"}', "+ ports[53/UDP].nodePort: 1"],
        )

    def test_a_new_order_is_a_change(self):
        a, b = {"name": "a"}, {"name": "b"}
        self.assertEqual(
            lines({"init": [a, b]}, {"init": [b, a]}), ['~ init (order): ["a", "b"] -> ["b", "a"]']
        )

    def test_lists_without_a_key_are_aligned(self):
        old, new = {"verbs": ["get"]}, {"verbs": ["*"]}
        self.assertEqual(
            lines({"rules": [old]}, {"rules": [new, old]}), ['+ rules[0]: {verbs: ["*"]}']
        )

    def test_text_is_compared_by_line(self):
        old = "".join(f"line {n}\n" for n in range(1, 10000))
        self.assertEqual(
            lines({"a.conf": old}, {"a.conf": old.replace("line 9998\n", "new\n")}),
            [
                *('~ ["a.conf"]:', "    @@ line 9996", "      line 9996", "      line 9997"),
                *("-     line 9998", "+     new", "      line 9999"),
            ],
        )

    def test_numbers_keep_their_digits(self):
        digits = "0.12345678901234567890123"
        self.assertEqual(lines({"a": None}, {"a": Decimal(digits)}), [f"~ a: null -> {digits}"])

    def test_bookkeeping_is_omitted(self):
        metadata = {"resourceVersion": "2", "annotations": {LAST_APPLIED: "{}"}}
        self.assertEqual(lines({"metadata": {"generation": 1}}, {"metadata": metadata}), [])

    def test_exactly_the_unequal_values_differ(self):
        rng = random.Random(42)
        for _ in range(1500):
            pair = [{"spec": random_value(rng)} for _ in range(2)]
            a, b = (json.dumps(value, sort_keys=True) for value in pair)
            marks = {line[0] for line in lines(*pair)}
            self.assertEqual(bool(marks & {"+", "-", "~"}), a != b, pair)
            self.assertEqual(lines(pair[0], json.loads(a)), [])

    def test_text_lines_rebuild_the_new_text(self):
        rng = random.Random(42)
        for _ in range(500):
            old, new = (rng.choices("abcdefgh", k=rng.randrange(1, 15)) for _ in range(2))
            rebuilt, position = [], 0
            for line in diff.text_lines(old, new):
                if line.startswith("    @@"):
                    start = int(line.split()[-1]) - 1
                    rebuilt, position = rebuilt + old[position:start], start
                    continue
                if line[0] != "+":
                    self.assertEqual(line[-1], old[position])
                    position += 1
                rebuilt += line[-1] * (line[0] != "-")
            self.assertEqual(rebuilt + old[position:], new)


class Secrecy(unittest.TestCase):
    def test_a_change_shows_without_its_values(self):
        shown = lines(secret("hunter2"), secret("hunter3"))
        self.assertEqual(shown[0], "~ data.password: changed (hidden)")
        self.assertEqual(lines(secret("hunter2"), secret("hunter2")), [])

    def test_no_value_is_printed(self):
        states = [
            *(None, secret("hunter2"), secret("hunter3\nhunter4", stringData={"a": "hunter5"})),
            *(secret("x", data="hunter6"), secret("x", spec={"a": ["hunter7"]})),
            {"kind": "Bundle", "spec": {"manifests": [secret("hunter8")]}},
            {"kind": "Bundle", "spec": {"annotations": {LAST_APPLIED: "hunter9"}}},
        ]
        for before in states:
            for after in states:
                self.assertNotIn("hunter", "".join(lines(before, after)))

    def test_an_item_of_a_list_has_no_kind(self):
        self.assertNotIn("hunter", "".join(lines({"data": {"a": "hunter2"}}, secret("x"))))

    def test_only_annotations_that_are_known_to_be_safe_are_shown(self):
        names = "meta.helm.sh/release-name", "meta.helm.sh/release-name2", "x/helm.sh/hook"
        old, new = (secret("x", metadata={"annotations": dict.fromkeys(names, v)}) for v in "ab")
        self.assertEqual([line.endswith("(hidden)") for line in lines(old, new)], [0, 1, 1])

    def test_no_field_at_any_depth_has_a_value(self):
        def fields(value, path):
            yield path, value
            if isinstance(value, dict | list):
                for name, item in value.items() if isinstance(value, dict) else enumerate(value):
                    yield from fields(item, [*path, str(name)])

        own = secret("hunter2", stringData={"a": "hunter3"})
        own["metadata"]["annotations"]["unknown.example/copy"] = "hunter4"
        copy = {"annotations": {"objectset.rio.cattle.io/applied": "hunter5"}}
        for state in own, {"spec": {"manifests": [own]}, "metadata": copy}, {"object": own}:
            for path, value in fields(state, []):
                shown = conceal_text(json.dumps(value), path, "***", is_secret=state is own)
                self.assertNotIn("hunter", shown, path)

    def test_other_fields_are_shown_with_their_digits(self):
        for path, is_secret in (
            ("data/password", False),
            ("spec/data", False),
            ("spec/template/metadata/annotations/checksum", False),
            ("metadata/labels/data", False),
            ("metadata/labels/app", True),
        ):
            self.assertEqual(conceal_text("1.0", path.split("/"), "", is_secret=is_secret), "1.0")
        text = f'{{"n": [1.10, 1e400, "\\"\\\\u00001"], "{LAST_APPLIED}": "hunter2"}}'
        shown = conceal_text(text, [], "", is_secret=False)
        self.assertEqual(
            "".join(shown.split()), "".join(text.split()).replace("hunter2", "(hidden)")
        )


if __name__ == "__main__":
    unittest.main()
