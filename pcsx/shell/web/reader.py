"""The cluster as a reader of the web UI sees it: without commands and parameter values.

A link may be shown to people who have no account on the nodes. Whoever runs the server, they see
no more than the account `pcsx-metrics` does, apart from an outline of each change. The answers of
the daemon are filtered as they arrive, so no view can show what was removed.
"""

import grp
import json
import os
import pwd
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime
from typing import Any, Final

from pcsx.cib.changes.replica import Change
from pcsx.cib.document import Cib
from pcsx.cib.security.access import has_write_permission, is_limited, readable
from pcsx.cib.security.subject import OBSERVER, Subject
from pcsx.client import Client
from pcsx.errors import NotAuthorised, PcsxError
from pcsx.protocol import (
    Changes,
    Diary,
    GetCib,
    GetState,
    GetStatus,
    Request,
    RunAgent,
)
from pcsx.readiness.decoding import decode_facts
from pcsx.readiness.redaction import without_details
from pcsx.replies import ProgressMessage
from pcsx.shell.sources.live import LiveSource
from pcsx.status.build import status_object
from pcsx.system.acting_user import acting_user
from pcsx.text.redact import outline_of

_READER: Final = Subject(OBSERVER)


class ReaderClient(Client):
    """A connection to the daemon whose answers have no commands and no parameter values."""

    def call[ReplyT](
        self,
        request: Request[ReplyT],
        progress: Callable[[ProgressMessage], None] | None = None,
        timeout_s: float | None = None,
    ) -> ReplyT:
        """Send *request*, and return the part of the response that a reader may see."""
        if isinstance(request, Diary | RunAgent):
            raise NotAuthorised("a reader of the web UI", "read the output of services")

        reply: Any
        if isinstance(request, GetState):
            # The daemon would compute the state from the parameters.
            live = self.call(GetStatus())
            cib = Cib.from_bytes(live["cib"].encode())
            reply = {"state": status_object(cib, live, datetime.now(UTC))[0]}
        else:
            reply = super().call(request, progress, timeout_s)
            _filter_reply(request, reply)

        answer: ReplyT = reply
        return answer


class ReaderSource(LiveSource):
    """The running cluster, for the commands that explain it to a reader."""

    @property
    def client(self) -> Client:
        """Return the connection, which is made if necessary."""
        if self._client is None:
            self._client = ReaderClient(timeout_s=self._timeout_s, only_asks=True)
        return self._client


def _filter_reply(request: Request[Any], reply: Any) -> None:
    if isinstance(request, Changes):
        changes = (Change.from_bytes(text.encode()) for text in reply["changes"])
        outlines = (replace(change, command=outline_of(change.command)) for change in changes)
        reply["changes"] = [change.to_bytes().decode() for change in outlines]

    if "cib" not in reply:
        return
    cib = readable(Cib.from_bytes(reply["cib"].encode()), _READER)
    reply["cib"] = cib.to_bytes().decode()

    # The reasons in these facts quote parameters.
    if isinstance(request, GetStatus):
        facts = decode_facts(reply.get("reserve_facts"))
        ids = {part.get("id", "") for part in cib.tree.iterfind("configuration/resources//*[@id]")}
        reply["reserve_facts"] = facts and json.loads(json.dumps(without_details(facts, ids)))
        for fault in reply["cluster"]["alert_faults"]:
            fault["reason"] = "only an administrator can see the reason"


def is_reader(client: Client) -> bool:
    """Return whether the ACLs that this process's user can see let them change nothing."""
    try:
        cib = Cib.from_bytes(client.call(GetCib())["cib"].encode())
    except PcsxError:  # the page reports why
        return False

    subject = _own_subject()
    has_visible_roles = cib.tree.find("configuration/acls/acl_role/*") is not None
    return has_visible_roles and is_limited(cib, subject) and not has_write_permission(cib, subject)


def _own_subject() -> Subject:
    if (user := acting_user()) is not None:
        return Subject.of_account(user.name, user.groups)

    name = str(os.geteuid())
    with suppress(KeyError):
        name = pwd.getpwuid(os.geteuid()).pw_name
    groups = []
    for gid in {os.getegid(), *os.getgroups()}:
        with suppress(KeyError):
            groups.append(grp.getgrgid(gid).gr_name)
    return Subject.of_account(name, tuple(sorted(groups)))
