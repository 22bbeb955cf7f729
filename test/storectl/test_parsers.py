"""Examples, properties and fuzzing of storectl's parsers.  Run by 222_manifest_reader.pl."""

import io
import json
import os
import random
import tempfile
import unittest
from contextlib import redirect_stderr, redirect_stdout, suppress
from pathlib import Path
from typing import Any

from storectl.bundle import Member, host_and_port
from storectl.host.configuration import format_settings, read_settings
from storectl.errors import CommandError
from storectl.manifest import columns, limits
from storectl.manifest.printer import print_yaml
from storectl.manifest.reader import Reader
from storectl.backup.snapshot_file import SnapshotFile
from storectl.backup import records

SEED = int(os.environ.get("SEED") or 1)
ROUNDS = int(os.environ.get("FUZZ_ROUNDS", "2000"))
BOM = "\ufeff"
TOKENS = [
    *"{}[]:,-?|>#'\"\\%\n\r\t ",
    *"&a *a <<: --- ... !!int !!binary !x 0x 0o 1e400 .inf 1.5 ~ on \\' \\ud800 é 😀".split(),
    *("items: ", "kind: List\n", "\n---\n", "}\n{", ": ", "- ", BOM),
]


def read(content: str | bytes, *, strict: bool = True) -> tuple[list[Any], str]:
    with tempfile.NamedTemporaryFile() as file, redirect_stderr(io.StringIO()) as errors:
        file.write(content.encode() if isinstance(content, str) else content)
        file.flush()
        values = [value for _, value in Reader(strict=strict, recursive=False).read([file.name])]
    return values, errors.getvalue().replace(file.name, "")


def random_text(rng: random.Random) -> str:
    return "".join(rng.choices(TOKENS, k=rng.randrange(5)))


def random_value(rng: random.Random, depth: int = 3) -> object:
    choice = rng.randrange(4 if depth else 2)
    if choice < 2:
        return random_text(rng) if choice else rng.choice([None, True, -7, 2**63, 0.25, 1e-9])
    parts = [random_value(rng, depth - 1) for _ in range(rng.randrange(4))]
    return parts if choice == 2 else {random_text(rng): part for part in parts}


def as_yaml(values: list[Any]) -> str:
    with redirect_stdout(io.StringIO()) as text:
        print_yaml(values, explicit_start=True)
    return text.getvalue()


def mutate(rng: random.Random, text: str) -> str:
    for _ in range(rng.randint(1, 4)):
        at = rng.randint(0, len(text))
        text = text[:at] + random_text(rng) + text[at + rng.randrange(4) :]
    return text


class Examples(unittest.TestCase):
    def test_same_as_kubectl(self) -> None:
        cases: dict[str, list[object]] = {
            "a: |\n  text": [{"a": "text\n"}],
            "a: |\r\n  b\r\n  c\r\n": [{"a": "b\nc\n"}],
            "[&x 1, *x, &x 2, *x]": [[1, 1, 2, 2]],
            "a: &x [&x 1]\nb: *x": [{"a": [1], "b": 1}],
            "{a: 1, <<: {a: 2, b: 2}, b: 3, '<<': 4}": [{"a": 2, "b": 3, "<<": 4}],
            'a: "it\\\'s"\nb: 1': [{"a": "it's", "b": 1}],
            "a: 1\n---#comment\na: 2": [{"a": 1}, {"a": 2}],
            f"{BOM}a: 1\n---\n{BOM}a: 2": [{"a": 1}, {"a": 2}],
            "[! 12, !!int '12', 0o8, 1.e3]": [["12", 12, "0o8", 1000]],
            "{3.14159265358: 1, 1234567.0: 2}": [{"3.1415927": 1, "1.234567e+06": 2}],
            '{"a": 1}\n---\nb: 2': [{"a": 1}, {"b": 2}],
            "{kind: PodList, apiVersion: v1, items: [{}]}": [{"kind": "Pod", "apiVersion": "v1"}],
            "{kind: List, items: [{kind: List, items: [{a: 1}]}]}": [{"a": 1}],
            "{kind: PodList, items: null}": [],
        }
        for text, expected in cases.items():
            with self.subTest(text):
                self.assertEqual(read(text), (expected, ""))

    def test_named_object_is_not_a_list(self) -> None:
        value = {"kind": "AllowList", "metadata": {"name": "a"}, "items": ["x"]}
        self.assertEqual(read(json.dumps(value)), ([value], ""))

    def test_invisible_causes_are_named(self) -> None:
        self.assertRegex(read("a:\n\tb: 1")[1], ":2: .*a tab")
        self.assertRegex(read("a:\u00a01\nb: 2")[1], ":2: .*no-break space")

    def test_duplicate_key(self) -> None:
        for text in ("a: 1\na: 2", '\n{"a": 1, "a": 2}'):
            self.assertEqual(read(text), ([], ':2: key "a" comes twice\n'))
            values, errors = read(text, strict=False)
            self.assertEqual(values, [{"a": 2}])
            self.assertIn("warning: :2:", errors)

    def test_column_paths(self) -> None:
        root = {"a.b": 1, "c": [{"t": "x", "v": 2}, {"t": "y", "v": True}]}
        paths = [r".a\.b", "['a.b']", ".c[*].v", ".c[-1].t", '.c[?(@.t=="x")].v', ".c[5]", "..v"]
        texts = [columns.text(path, root) for path in paths]
        self.assertEqual(texts, ["1", "1", "2,true", "y", "2", "", ""])


class Limits(unittest.TestCase):
    def test_refusal_affects_one_document(self) -> None:
        def chain(template: str, count: int) -> str:
            links = (f"a{i + 1}: &a{i + 1} {template.replace('*', f'*a{i}')}" for i in range(count))
            return "a0: &a0 {k: v}\n" + "\n".join(links)

        for text, message in (
            (chain("[*, *]", 60), limits.TOO_LARGE),
            (chain("{<<: [*, *]}", 60), limits.TOO_LARGE),
            (chain("[*]", 200), limits.TOO_DEEP),
            ("- " * 50_000, limits.TOO_DEEP),
            ("[" * 50_000, limits.TOO_DEEP),
            ('{"a":' * 50_000, limits.TOO_DEEP),
            ('{"a":' * 200 + "1" + "}" * 200, limits.TOO_DEEP),
            ("a: " + "x" * limits.MAX_OBJECT, limits.TOO_LARGE),
            (json.dumps({"a": "x" * limits.MAX_OBJECT}), limits.TOO_LARGE),
        ):
            with self.subTest(text[:50]):
                values, errors = read(text + "\n---\nnext: 1")
                self.assertEqual(values, [{"next": 1}])
                self.assertRegex(errors, rf"\A:\d+: {message}\n\Z")

    def test_overlong_document_ends_the_file(self) -> None:
        text = json.dumps({"a": "x" * limits.MAX_OBJECT_TEXT})
        for prefix in ("{}\n", "{}\n--- "):
            message = f":2: {limits.TOO_LONG}; skipping the rest of the file\n"
            self.assertEqual(read(prefix + text), ([{}], message))

    def test_aliases_add_up_over_a_file(self) -> None:
        _, errors = read(f"---\n[&a {'x' * 30_000}{', *a' * 100}]\n" * 30)
        self.assertIn("aliases exceed the limit", errors)

    def test_endless_file(self) -> None:
        with redirect_stderr(io.StringIO()) as errors:
            self.assertEqual(list(Reader(strict=True, recursive=False).read(["/dev/zero"])), [])
        self.assertIn("the file exceeds the limit", errors.getvalue())

    def test_list_may_exceed_the_limit_of_an_object(self) -> None:
        items = [{"metadata": {"name": str(i)}, "data": "x" * limits.MIB} for i in range(9)]
        text = json.dumps({"items": items, "kind": "List"})
        for prefix in ("", "---\n"):
            self.assertTrue(read(prefix + text) == (items, ""))


class Properties(unittest.TestCase):
    def test_encoding_does_not_change_objects(self) -> None:
        rng = random.Random(SEED)
        for _ in range(ROUNDS // 10):
            # The padding moves the values across the end of the JSON parser's first window.
            values = [{"a": "x" * rng.randint(4000, 4096), "b": random_value(rng)} for _ in "ab"]
            if rng.random() < 0.1:
                text = rng.choice(["", BOM]).join(as_yaml([value]) for value in values)
            else:
                text = rng.choice(["", "\n", "\n\n ", "\t", BOM, f"\n{BOM}"]).join(
                    json.dumps(v, indent=rng.choice([None, 2, "\t"]), ensure_ascii=v is values[0])
                    for v in values
                )
            text = text.replace("\n", rng.choice(["\n", "\r\n"]))
            encoding = rng.choice(["utf-8", "utf-16-le", "utf-16-be"])
            self.assertEqual(read((BOM + text).encode(encoding)), (values, ""))

    def test_damaged_manifest_gives_json_or_an_error(self) -> None:
        rng = random.Random(SEED)
        seeds = ["a: &a {b: [1, 2.5]}\nc: {<<: *a}\nitems:\n- *a\nkind: List\n"] * 10
        seeds += [as_yaml([random_value(rng)]) for _ in range(20)]
        seeds += [json.dumps({"items": [random_value(rng)], "kind": "List"}) for _ in range(20)]
        for _ in range(ROUNDS):
            text = mutate(rng, rng.choice(seeds))
            if rng.random() < 0.05:
                text = text.replace(" ", " " * 2**16, 1)  # parsed item by item
            values, errors = read(text.encode(rng.choice(["utf-8", "latin-1"]), "ignore"))
            json.dumps(values, allow_nan=False)
            self.assertRegex(errors, r"\A(:\d+: .+\n)*\Z", text)

    def test_snapshot_of_a_prefix_gives_its_records_or_an_error(self) -> None:
        rng = random.Random(SEED)
        with tempfile.NamedTemporaryFile() as file:
            path = Path(file.name)
            for _ in range(ROUNDS):
                saved: list[Any] = [
                    records.Key(b"/a/" + rng.randbytes(3), rng.randbytes(rng.randrange(9)), lease=i)
                    for i in range(rng.randrange(4))
                ]
                saved.append(records.Lease(-rng.randrange(2**63), 60))
                content = bytearray(b"".join(records.write(b"/a/", 7, saved)))
                path.write_bytes(content)
                self.assertEqual(list(records.read(SnapshotFile.verify(path), b"/a/")), saved)

                # The checksum is not verified, so that the damage reaches the reader.
                at = rng.choice([rng.randrange(200), len(content) - 32 - rng.randrange(32)])
                content[at : at + rng.choice([1, 1, 4, 600])] = rng.randbytes(1)
                path.write_bytes(content)
                with suppress(CommandError):
                    list(records.read(SnapshotFile.peek(path), b"/a/"))

    def test_small_parsers(self) -> None:
        rng = random.Random(SEED)
        for _ in range(ROUNDS):
            path = mutate(rng, '.a[*].b[?(@.c=="d")][0]')
            self.assertIsInstance(columns.text(path, {"a": random_value(rng)}), str)
            with suppress(CommandError):
                member = Member.parse(mutate(rng, rng.choice(["a=[::1]:1:2", "b.example:5"])))
                self.assertEqual(Member.parse(f"{member.entry}:{member.etcd_port}"), member)
                self.assertRegex(host_and_port(member.host, member.port), r"\A[][\w.:-]+\Z")
        settings = {f"s{i}": " ".join(random_text(rng).splitlines()) for i in range(ROUNDS)}
        with tempfile.NamedTemporaryFile() as file:
            Path(file.name).write_bytes(format_settings(settings))
            self.assertEqual(read_settings(Path(file.name)), settings)


if __name__ == "__main__":
    unittest.main()
