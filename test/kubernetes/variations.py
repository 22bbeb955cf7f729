"""Seeded variations of schemas, objects and strings, for compare.py."""

from random import Random
from typing import Any

Json = dict[str, Any]

UUID = "0a1b2c3d-0000-4000-8000-00000000cafe"
FORMATS = {
    "bsonobjectid": ["0123456789abcdefABCDEF01"],
    "byte": ["YQ==", "YWJj", "YWJjZGU=", ""],
    "cidr": ["10.0.0.0/8", "2001:db8::/128", "::ffff:1.2.3.4/32"],
    "creditcard": ["4111 1111 1111 1111", "378282246310005", "6011111111111117"],
    "date": ["2024-02-29", "1900-02-29", "2023-12-31"],
    "date-time": ["2024-02-29T23:59:59Z", "2023-04-30t00:00:00.123+01:00"],
    "duration": ["1h30m", "0", "-1.5s", "3 days", "P1D", "2µs"],
    "email": ["a.b@example.com", "A B <a@b>", '"a b"@c', "a@[10.0.0.1]", "a@b (c)"],
    "hexcolor": ["#fff", "00AAff"],
    "hostname": ["example.com", "a-b", "my-host", "bücher.example", "a" * 63 + ".io"],
    "ipv4": ["10.0.0.1", "255.255.255.255", "::ffff:1.2.3.4"],
    "ipv6": ["::1", "2001:db8:0:1:2:3:4:5", "::ffff:1.2.3.4"],
    "isbn": ["0-00-000006-X", "978 0000000002"],
    "k8s-short-name": ["a-b"],
    "mac": ["00:00:5e:00:53:01", "00-00-5e-00-53-01-02-03", "0000.5e00.5301"],
    "rgbcolor": ["rgb(0, 25,255)"],
    "ssn": ["000-00-0000"],
    "uri": ["https://u:p@example.com:80/a%20b?c#d", "/a", "urn:a:b", "http://[::1]/"],
    "uuid": [UUID],
    "uuid4": [UUID],
}
PATTERN_TOKENS = (
    r"a a b B 0 € . . ^ $ | * + ? *? ( ) (a|b) (?i) (?s) (?m) (?i:b) (?=a) [a-c] [^a] [ ] - {2} "
    r"{1,300} {,1} \b \B \d \w \W \s \n \1 \x61 \pL \P{Lu} [\w-.] [[:upper:]] \Q.\E \A \z"
)
SCHEMA_FAULTS: list[Json] = [
    {"type": "text"},
    {"type": "array"},
    {"type": None},
    {"minimum": "1"},
    {"maxLength": 1.5},
    {"required": True},
    {"maxlength": 1},
    {"uniqueItems": True},
    {"$ref": "#/a"},
    {"default": 7},
    {"default": {}},
    {"default": {"unknown": 1}},
    {"additionalProperties": False},
    {"anyOf": [{"type": "string"}]},
    {"not": {"description": "a"}},
    {"x-kubernetes-list-type": "set"},
    {"x-kubernetes-list-map-keys": ["a"]},
    {"x-kubernetes-map-type": "atomic"},
    {"x-kubernetes-embedded-resource": True},
    {"x-kubernetes-preserve-unknown-fields": False},
]
METADATA: list[Json] = [
    {"labels": {"a": "1"}},
    {"labels": {"example.com/b": ""}},
    {"labels": {"a": "b c"}},
    {"labels": {"Example.com/b": "c"}},
    {"annotations": {"Example.com/b": "b c"}},
    {"annotations": {"a b": ""}},
    {"finalizers": ["example.com/a"]},
    {"finalizers": ["example.com/a"]},
    {"finalizers": ["a b"]},
    {"ownerReferences": [{"name": "a", "uid": "b"}]},
    {"lables": {"a": "1"}},
]
CONSTRAINTS: dict[str, list[Json]] = {
    "integer": [{"maximum": 2}, {"multipleOf": 2}, {"default": 2}, {"format": "int32"}],
    "number": [{"minimum": 1, "exclusiveMinimum": True}, {"default": 1.5}, {"nullable": True}],
    "string": [
        {"maxLength": 1},
        {"enum": ["a", "é"]},
        {"enum": ["a", "é"], "nullable": True},
        {"default": "a"},
        {"oneOf": [{"pattern": "a"}, {"maxLength": 1}]},
    ],
    "array": [{"maxItems": 1}, {"minItems": 1}, {"default": []}],
    "object": [{"minProperties": 1}, {"maxProperties": 2}, {"required": ["a"]}],
}
SCALARS: dict[str, list[Any]] = {
    "integer": [1, 2, 2, 4] * 4 + [2.0, 2**31, 2**63],
    "number": [1, 1.5, 2],
    "string": ["a", "a", "é", "ab", ""],
}


def mutate(rng: Random, text: str) -> str:
    """Insert, replace or delete up to two characters."""
    for _ in range(rng.randrange(3)):
        at = rng.randrange(len(text) + 1)
        new = rng.choice(["", "", "", *"0039afTz .:-/@%é\n"])
        text = text[:at] + new + text[at + rng.randrange(2) :]
    return text


def schema(shape: Random, rng: Random, depth: int) -> Json:
    """Make a schema.  Equal seeds of shape give the same types with other constraints."""
    containers = ["object", "object", "map", "list", "keyed", "set"]
    form = shape.choice(containers if depth else [*SCALARS])
    result: Json = {"type": form}
    if form == "object":
        result["properties"] = {key: schema(shape, rng, shape.randrange(depth)) for key in "abc"}
        if rng.random() < 0.15:
            del result["properties"]["c"]
    elif form == "map":
        result = {"type": "object", "additionalProperties": schema(shape, rng, depth - 1)}
    elif form == "list":
        result = {"type": "array", "items": schema(shape, rng, depth - 1)}
    elif form == "set":
        result = {"type": "array", "items": {"type": "string"}, "x-kubernetes-list-type": "set"}
    elif form == "keyed":
        fields = {"key": {"type": "string", "default": "k"}, "a": schema(shape, rng, depth - 1)}
        result = {
            "type": "array",
            "items": {"type": "object", "properties": fields},
            "x-kubernetes-list-type": "map",
            "x-kubernetes-list-map-keys": ["key"],
        }
    return result | (rng.choice(CONSTRAINTS[result["type"]]) if rng.random() < 0.5 else {})


def value(rng: Random, of: Json) -> object:
    """Make a value that usually has the type of a schema."""
    if rng.random() < 0.02:
        return rng.choice([None, None, True, {"unknown": 1}])
    if of["type"] == "array":
        return [value(rng, of["items"]) for _ in range(rng.choice([0, 1, 1, 1, 2]))]
    if of["type"] == "object":
        fields: Json = of.get("properties") or dict.fromkeys("ab", of["additionalProperties"])
        return {key: value(rng, field) for key, field in fields.items() if rng.random() < 0.7}
    return rng.choice(SCALARS[of["type"]])
