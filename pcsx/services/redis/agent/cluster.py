"""What the agent stores in the cluster: the record, its copy, its score and its health."""

import contextlib
import json
import os
import re
from typing import Final, NamedTuple

from pcsx.common.health import OFFSET_PREFIX, AgentHealth, format_offset
from pcsx.services.ocf.call import ActionFailed, as_caller
from pcsx.services.ocf.files import read, write
from pcsx.services.ocf.records import StoredRecord
from pcsx.services.ocf.tools import (
    OutdatedValue,
    call_tool,
    publish_attribute,
    publish_health,
    publish_score,
)

from .client import Info
from .election import DataCopy, PrimaryRecord
from .history import parse_copy

_NO_CHOICE: Final = "automatic"


class TlsOffer(NamedTuple):
    """Where a server accepts replicas with TLS."""

    port: str
    certificate: str
    """In PEM; empty if the administrator's CA has signed it."""


def _parse_record(text: str) -> PrimaryRecord | None:
    fields = re.match(r"term=(\d+) primary=(\S+) durable=(\S*)", text)
    if fields is None:
        return None
    return PrimaryRecord(int(fields[1]), fields[2], frozenset(fields[3].split(",")) - {""})


class SharedState:
    """The cluster, as one call of the agent sees it."""

    def __init__(self) -> None:
        self._resource = os.environ.get("OCF_RESOURCE_INSTANCE", "redis").partition(":")[0]
        self.choice = f"{self._resource}_REPL_INFO"
        """The property by which an administrator chooses a node, or the stock agent its primary."""
        directory = os.environ.get("PCSX_RUN_DIR") or os.environ.get("HA_RSCTMP", "/run")
        self.state_prefix = f"{directory}/agents/redis-{self._resource}"
        self._record = StoredRecord("redis_replication", f"{self._resource}-data-status")
        self._file = f"{self.state_prefix}.history"

    def recall(self) -> str:
        """Return what an earlier call has remembered since the machine booted."""
        with as_caller():
            return read(self._file)

    def remember(self, text: str) -> None:
        with as_caller(), contextlib.suppress(OSError):  # a full /run must not fail a stop
            os.makedirs(os.path.dirname(self._file), exist_ok=True)
            write(self._file, text)

    def _property(self, name: str, *words: str) -> str:
        return call_tool("crm_attribute", "--type=crm_config", f"--name={name}", *words)

    def read_record(self) -> tuple[PrimaryRecord, str]:
        """Return the record, and the node that an administrator has chosen, if any."""
        record = _parse_record(self._record.read())
        chosen = self._property(self.choice, "--query", "--quiet")
        chosen = "" if chosen == _NO_CHOICE else chosen
        if record is None:
            return PrimaryRecord(0, chosen, frozenset(chosen.split())), ""
        return record, chosen

    def store_record(self, record: PrimaryRecord, *, replacing: PrimaryRecord) -> None:
        """Commit *record* in place of the one that it is based on, or raise `ActionFailed`."""

        def change(text: str) -> str:
            # Otherwise a former primary that was delayed could overwrite its successor's record.
            # Only the fields count, because `confirm_primary` changes the rest at any time.
            if _parse_record(text) != (replacing if replacing.term else None):
                raise OutdatedValue("the record of the primary has been changed in the meantime")
            durable = ",".join(sorted(record.durable))
            return f"term={record.term} primary={record.primary} durable={durable}"

        self._record.update(change)

    def confirm_primary(self, node: str) -> bool:
        """Return whether no other node can replace *node* now. Raise `ActionFailed` without quorum.

        Only a commit proves that, because the daemon notices a loss of quorum seconds later.
        """
        # The administrator has chosen to keep serving in a minority.
        if self._property("no-quorum-policy", "--query", "--quiet") == "ignore":
            return True

        old = self._record.read()
        if f" primary={node} " not in old:
            return False

        record = old.partition(" confirmed=")[0]
        return self._record.replace(old, f"{record} confirmed={os.urandom(4).hex()}")

    def clear_choice(self) -> None:
        """Withdraw the choice. The property stays, or `pcsx property set` would not accept it."""
        if (value := self._property(self.choice, "--query", "--quiet")) != _NO_CHOICE:
            block = () if value else ("--set-name=redis_replication",)
            self._property(self.choice, *block, f"--update={_NO_CHOICE}")

    def read_copies(self) -> dict[str, DataCopy]:
        """Return the copy of each node that is online and runs the resource."""
        text = call_tool("attrd_updater", f"--name=pcsx-copy-{self._resource}", "--query", "--all")
        pairs = re.findall(r'host="([^"]+)" value="(\{.*\})"$', text, re.M)
        return {node: parse_copy(json.loads(value)) for node, value in pairs}

    def publish_copy(self, copy: DataCopy) -> None:
        text = json.dumps(copy._asdict(), separators=(",", ":"))
        publish_attribute(f"pcsx-copy-{self._resource}", text)

    def read_tls_offers(self) -> dict[str, TlsOffer]:
        text = call_tool("attrd_updater", f"--name=pcsx-tls-{self._resource}", "--query", "--all")
        offers = re.findall(r'host="([^"]+)" value="(\d+),(.*)"$', text, re.M)
        return {node: TlsOffer(port, lines.replace(",", "\n")) for node, port, lines in offers}

    def publish_tls_offer(self, offer: TlsOffer | None) -> None:
        text = ",".join(offer).replace("\n", ",") if offer else ""
        publish_attribute(f"pcsx-tls-{self._resource}", text)

    def publish_offset(self, info: Info) -> None:
        """Publish the replication offset in *info*, unless it is a disconnected replica."""
        is_primary = info.get("role") == "master"
        text = ""
        if info.get("loading") == "0" and (is_primary or info.get("master_link_status") == "up"):
            text = format_offset(int(info["master_repl_offset"]), is_primary=is_primary)
        with contextlib.suppress(ActionFailed):
            publish_attribute(OFFSET_PREFIX + self._resource, text)

    def report(self, score: int | None, health: AgentHealth) -> None:
        """Send the promotion score, or None if the server must not be promoted, and the health."""
        # The constraint of `pcsx resource move` would override a score that is merely absent.
        publish_score(self._resource, "-INFINITY" if score is None else str(score))
        publish_health(self._resource, health)

    def withdraw(self) -> None:
        """Delete this node's attributes. A daemon that does not answer will probe again."""
        with contextlib.suppress(ActionFailed):
            publish_score(self._resource, "")
            publish_attribute(OFFSET_PREFIX + self._resource, "")
            publish_attribute(f"pcsx-copy-{self._resource}", "")
            self.publish_tls_offer(None)
            publish_health(self._resource, AgentHealth())
