"""Tells a role how much of the requested objects its grants show.

Row security hides rows without an error, so an empty result alone does not mean that nothing
exists or happened.
"""

from dataclasses import dataclass
from enum import Enum

from storectl.database import Session
from storectl.errors import CommandError
from storectl.output import warn

CAN_ASK = "SELECT has_function_privilege('store.read_access(text, text, text, text)', 'EXECUTE')"


class Access(Enum):
    ALL = "all"
    SOME = "some"
    NONE = "none"
    UNKNOWN = "unknown"  # the role may not call store.read_access()


@dataclass(frozen=True)
class Scope:
    """The arguments of store.read_access().  None means any, except that it omits Secrets."""

    kind: str | None
    namespace: str | None  # empty for cluster-scoped objects
    group: str | None
    origin: str | None

    def __str__(self) -> str:
        text = f"{self.kind} objects" if self.kind else "objects"
        text += f' in namespace "{self.namespace}"' if self.namespace else ""
        return text + (f' of origin "{self.origin}"' if self.origin else "")


class Visibility:
    def __init__(self, session: Session, scope: Scope) -> None:
        self.session = session
        self.scope = scope
        self.access = self.ask(scope.origin)

    def ask(self, origin: str | None) -> Access:
        if not self.session.value(CAN_ASK):
            is_filtered = self.session.value("SELECT row_security_active('store.resources')")
            return Access.UNKNOWN if is_filtered else Access.ALL
        scope, query = self.scope, "SELECT store.read_access(%s, %s, %s, %s)"
        return Access(self.session.value(query, scope.kind, scope.namespace, scope.group, origin))

    def refresh(self) -> None:
        """Report a revocation to a command that keeps running."""
        before, self.access = self.access, self.ask(self.scope.origin)
        if self.access is not before:
            self.require()
            self.warn()

    @property
    def is_complete(self) -> bool:
        return self.access is Access.ALL

    def denial(self) -> CommandError:
        hint = 'See "storectl grant --help".'
        if self.scope.kind == "Secret":
            hint = f"Secrets need their own grant. {hint}"
        return CommandError(f"permission denied to read {self.scope}", hint)

    def require(self) -> None:
        if self.access is Access.NONE:
            raise self.denial()

    def caveat(self) -> str | None:
        """Explain why a result may be incomplete."""
        if self.is_complete:
            return None
        if self.access is Access.UNKNOWN:
            return (
                f"grants may hide {self.scope} from this role;"
                " it may not call store.read_access(), which would tell"
            )
        if self.access is Access.NONE:
            return f"this role cannot read {self.scope}"
        text = f"this role can read only some {self.scope}"
        if self.scope.origin is None and self.ask("sql") is Access.ALL:
            text += ': all of origin "sql", but not all of API servers'
        return text

    def warn(self) -> None:
        if caveat := self.caveat():
            warn(caveat)
