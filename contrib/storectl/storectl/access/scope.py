"""What one grant allows."""

from dataclasses import dataclass, fields

from storectl.database import Row
from storectl.keys import NO_END, prefix_end

OF_OBJECTS = ("read", "write")
OF_KEYS = ("read-keys", "write-keys")


def shown(key: bytes) -> str:
    return key.decode(errors="backslashreplace")


@dataclass(frozen=True)
class Grant:
    """The arguments of store.grant_access(), in a form that is equal for equal grants."""

    role: str
    access: str
    api_group: str | None = None
    kind: str | None = None
    namespace: str | None = None
    origin: str | None = "sql"
    key: bytes = b""
    range_end: bytes | None = None

    @classmethod
    def of_row(cls, row: Row) -> "Grant":
        """Convert a row of store.grants."""
        if row["access"] in OF_KEYS:
            end = bytes(row["range_end"] or NO_END)
            return cls(row["role"], row["access"], key=bytes(row["key"]), range_end=end)
        scope = ("api_group", "kind", "namespace", "origin") if row["access"] in OF_OBJECTS else ()
        return cls(row["role"], row["access"], **{name: row[name] for name in scope})

    @property
    def arguments(self) -> tuple[object, ...]:
        return tuple(getattr(self, field.name) for field in fields(self))

    @property
    def scope(self) -> str:
        """Describe the scope, as the options of "storectl grant" would."""
        if self.access in OF_KEYS:
            if self.range_end in (None, prefix_end(self.key)):
                return f"--prefix {shown(self.key)}" if self.key else ""
            end = "--from-key" if self.range_end == NO_END else "--range-end "
            return f"--key {shown(self.key)} {end}{shown((self.range_end or b'').strip(NO_END))}"
        origin = None if self.origin == "sql" else self.origin
        options = {"api-group": self.api_group, "kind": self.kind, "namespace": self.namespace}
        words = [
            f"--{name} {value or chr(34) * 2}"
            for name, value in (options | {"origin": origin}).items()
            if value is not None
        ]
        return " ".join(words + ["--any-origin"] * (self.origin is None))

    def is_in(self, prefix: bytes) -> bool:
        """Tell whether the grant concerns only keys with this prefix, which ends with a slash."""
        if self.access in OF_KEYS:
            end = self.range_end or prefix_end(self.key)
            return self.key.startswith(prefix) and NO_END != end <= prefix_end(prefix)
        return self.origin not in (None, "sql") and f"{self.origin}/".encode().startswith(prefix)

    def covers(self, other: "Grant") -> bool:
        """Tell whether this grant allows all that another one of the same access does."""
        if (self.role, self.access) != (other.role, other.access):
            return False
        if self.access in OF_KEYS:
            end, other_end = (g.range_end or prefix_end(g.key) for g in (self, other))
            return self.key <= other.key and (end == NO_END or NO_END != other_end <= end)
        return (
            self.api_group in (None, other.api_group)
            and self.namespace in (None, other.namespace)
            and (self.kind == other.kind or (self.kind is None and other.kind != "Secret"))
            and (self.origin == other.origin or (self.origin is None and other.origin != "sql"))
        )

    def __str__(self) -> str:
        return f"{self.role} {self.access} {self.scope}".rstrip()
