"""Read the alerts of a CIB as plain values: the agents to call, their recipients and filters."""

from datetime import datetime
from typing import Final

from pcsx.cib.alerting.bundled_alerts import PREFIX
from pcsx.cib.document import Cib
from pcsx.cib.evaluate import RuleContext, fill
from pcsx.cib.objects.document import Document
from pcsx.cib.objects.others import Alert, Recipient
from pcsx.common.lean import dataclass
from pcsx.values import parse_bool, parse_duration_ms

TIMEOUT_MS: Final = 30_000
STAMP: Final = "%H:%M:%S.%06N"
KINDS: Final = ("node", "fencing", "resource", "attribute")
"""The kinds of events. Without a filter, alerts are called for all except the last."""

Pairs = tuple[tuple[str, str], ...]


@dataclass(frozen=True, slots=True)
class AlertRecipient:
    """An alert agent to call for one recipient, or for an alert without recipients."""

    id: str
    path: str
    recipient: str = ""
    params: Pairs = ()
    timeout_ms: int = TIMEOUT_MS
    stamp: str = STAMP
    kinds: tuple[str, ...] = KINDS[:3]
    attributes: tuple[str, ...] = ()
    """Names of the attributes; empty means all."""

    @property
    def key(self) -> str:
        """A string that uniquely identifies this recipient."""
        return f"{self.id} {self.recipient}"

    @property
    def is_bundled(self) -> bool:
        """Whether the agent ships with pcsx. It then gets incidents rather than single events."""
        return self.path.startswith(PREFIX)

    def wants(self, kind: str, attribute: str = "") -> bool:
        """Return whether the program is called for this event."""
        if kind not in self.kinds or self.is_bundled:
            return False
        return kind != "attribute" or not self.attributes or attribute in self.attributes


def alert_recipients(cib: Cib, wall: datetime) -> tuple[AlertRecipient, ...]:
    """Return the enabled alert recipients, evaluating rules at the time *wall*.

    Settings of a recipient override those of its alert.
    """
    document = Document(cib)
    result: list[AlertRecipient] = []

    for alert in document.alerts:
        kinds, attributes = _event_filter(alert)
        recipients: tuple[Recipient | None, ...] = alert.recipients or (None,)
        for recipient in recipients:
            params: dict[str, str] = {}
            meta: dict[str, str] = {}
            context = RuleContext(wall)

            # The recipient comes first, because `fill` keeps a value that is already set.
            for source in (recipient, alert):
                if source is not None:
                    fill(params, list(source.params), context, document)
                    fill(meta, list(source.meta), context, document)

            if parse_bool(meta.get("enabled", "true")) is False or not alert.path:
                continue

            result.append(
                AlertRecipient(
                    id=alert.id or "",
                    path=alert.path,
                    recipient=(recipient.value or "") if recipient is not None else "",
                    params=tuple(sorted(params.items())),
                    timeout_ms=parse_duration_ms(meta.get("timeout", "")) or TIMEOUT_MS,
                    stamp=meta.get("timestamp-format") or STAMP,
                    kinds=kinds,
                    attributes=attributes,
                )
            )

    return tuple(result)


def _event_filter(alert: Alert) -> tuple[tuple[str, ...], tuple[str, ...]]:
    select = alert.select
    if select is None:
        return KINDS[:3], ()
    selectors = {
        "node": select.nodes,
        "fencing": select.fencing,
        "resource": select.resources,
        "attribute": select.attributes,
    }
    names = select.attributes.attributes if select.attributes is not None else ()
    kinds = tuple(kind for kind in KINDS if selectors[kind] is not None)
    return kinds, tuple(attribute.name or "" for attribute in names)
