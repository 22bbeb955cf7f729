"""What YAML scalars mean to kubectl, which follows version 2 of Go's YAML library."""

import base64
import math
import re
import struct

TAG = "tag:yaml.org,2002:"
RESOLVED_TAGS = {TAG + name for name in ("int", "float", "bool", "null")}
WORDS = {
    spelling: value
    for value, words in ((True, "y,yes,true,on"), (False, "n,no,false,off"), (None, ",~,null"))
    for word in words.split(",")
    for spelling in (word, word.capitalize(), word.upper())
}
DECIMAL = re.compile(r"[-+]?(?:0|[1-9][0-9]{0,307})")
PREFIXED = re.compile(r"[-+]?0(?:(?P<hex>x[0-9a-f]+)|(?P<binary>b[01]+)|o?[0-7]+)", re.I)
FLOAT = re.compile(r"[-+]?(?:\.[0-9]+|[0-9]+(?:\.[0-9]*)?)(?:[eE][-+]?[0-9]+)?")
NOT_FINITE = re.compile(r"[-+]?\.(?:inf|Inf|INF)|\.(?:nan|NaN|NAN)")


def parse_float(text: str) -> float:
    """Return a whole number as an int, because Go writes 1.0 as 1."""
    value = float(text)
    if not math.isfinite(value):
        raise ValueError("a number is out of range")
    return int(value) if value.is_integer() and abs(value) < 2**53 else value


def resolve_plain(text: str, is_key: bool) -> object:
    if text in WORDS:
        return WORDS[text]
    if text[0] not in "+-.0123456789":
        return text
    digits = text.replace("_", "")
    if DECIMAL.fullmatch(digits):
        return int(digits)
    if match := PREFIXED.fullmatch(digits):
        value = int(digits, 16 if match["hex"] else 2 if match["binary"] else 8)
        if -(2**63) <= value < 2**64:
            return value
    if FLOAT.fullmatch(digits) and math.isfinite(float(digits)):
        return float(digits) if is_key else parse_float(digits)
    if NOT_FINITE.fullmatch(text):
        if is_key:
            return text.lower().lstrip("+")
        raise ValueError(f"{text} cannot be represented in JSON")
    return text


def resolve(text: str, tag: str | None, is_plain: bool, is_key: bool) -> object:
    """Return the value of a scalar, or raise ValueError."""
    if (is_plain and tag is None) or tag in RESOLVED_TAGS:
        return resolve_plain(text, is_key)
    return base64.b64decode(text).decode() if tag == TAG + "binary" else text


def float_key(value: float) -> str:
    """Format like Go: the fewest digits that identify the nearest 32-bit float."""
    if abs(value) > 3.4e38:
        return ".inf" if value > 0 else "-.inf"
    single = struct.pack("f", value)
    candidates = (f"{struct.unpack('f', single)[0]:.{digits}e}" for digits in range(9))
    text = next(text for text in candidates if struct.pack("f", float(text)) == single)
    return f"{float(text):.9g}" if -4 <= int(text.split("e")[1]) < 6 else text


def key_text(key: object) -> str:
    """JSON keys are strings; kubectl converts numbers and booleans."""
    if isinstance(key, str):
        return key
    if isinstance(key, int):
        return str(key).lower()
    if isinstance(key, float):
        return float_key(key)
    raise ValueError("a key must be a string")
