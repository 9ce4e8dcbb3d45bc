"""The requests that read and replace the record of a scheduled job."""

from typing import Final

from pcsx.cib.state.history_names import history_ids
from pcsx.common.job_runs import JobRecord
from pcsx.daemon.effects import Effect
from pcsx.daemon.member.member import Member
from pcsx.daemon.requests.context import RequestContext
from pcsx.daemon.requests.newest import when_newest
from pcsx.daemon.state.job_records import JobRecordSwapped
from pcsx.errors import Failed, NoQuorum
from pcsx.protocol import GetJobRecord, SwapJobRecord
from pcsx.ring.port import Proposed
from pcsx.text.json_input import json_value
from pcsx.text.typed_json import decode
from pcsx.values import Now

RECORD_MAX: Final = 32_000
"""The longest record, in characters."""


def read(context: RequestContext, request: GetJobRecord, now: Now) -> list[Effect]:
    """Reply with the newest committed record."""
    member = context.member
    return when_newest(
        context, lambda _: context.ok(member.ledger.job_records.read(request.resource)), now
    )


def swap(context: RequestContext, request: SwapJobRecord, now: Now) -> list[Effect]:
    """Commit a record unless another has been written since; reply with the one that is stored."""
    _require_valid(request.record)

    def serve(member: Member) -> list[Effect]:
        if request.resource not in history_ids(member.ledger.replica.cib):
            raise Failed(f"resource '{request.resource}' does not exist")

        def on_proposed(proposed: Proposed, _: Now) -> list[Effect]:
            if not proposed.is_committed:
                return context.fail(NoQuorum(f"the run was not recorded: {proposed.refusal}"))
            return context.ok(member.ledger.job_records.read(request.resource))

        fact = JobRecordSwapped(request.resource, request.revision, request.record)
        return list(member.proposals.propose(fact, now, on_proposed))

    return context.on_leader(serve, now)


def _require_valid(record: str) -> None:
    """Raise `Failed` for a record that would break every node's status."""
    if len(record) > RECORD_MAX:
        raise Failed(f"the job's record is longer than {RECORD_MAX} characters")
    try:
        decode(JobRecord, json_value(record))
    except ValueError as error:
        raise Failed(f"the job's record is invalid ({error})") from None
