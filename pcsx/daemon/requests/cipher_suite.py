"""Requests about the cluster's cipher suite: show it, change it, and cancel a change.

There are two suites, `default` and `fips`. A change goes through the stages of `SuiteStage`:
PREPARE (the new suite is accepted too), OVERLAP (it is active), and SETTLED (the old one is no
longer accepted). `keys/suite_changer.py` drives it on the leader. Requesting the old suite during
PREPARE cancels the change.
"""

from pcsx.daemon.effects import Effect
from pcsx.daemon.member.member import Member
from pcsx.daemon.requests.context import RequestContext
from pcsx.errors import Failed, NoQuorum, PcsxError, unknown
from pcsx.protocol import CipherSet, CipherStatus
from pcsx.replies import CipherReply
from pcsx.ring.cipher_suites import CipherSuite, SuiteStage
from pcsx.ring.config import RingConfig
from pcsx.ring.port import Proposed
from pcsx.ring.suite_change import cancel_change, target_suite
from pcsx.values import Now

_SEE_STATUS = "To see what the change is waiting for, run: pcsx cluster cipher status"


def show_suite(context: RequestContext, _request: CipherStatus, now: Now) -> list[Effect]:
    """Reply with the suite and the stage of a change. Only the leader knows what it waits for."""

    def serve(member: Member) -> list[Effect]:
        return context.ok(_describe(member))

    state = context.member.cluster_state
    if state.config.is_changing_suite and state.quorum.quorate:
        return context.on_leader(serve, now, repeatable=True)
    return serve(context.member)


def _describe(member: Member) -> CipherReply:
    config = member.cluster_state.config
    is_leading = member.cluster_state.leading
    return {
        "suite": config.suite.value,
        "algorithms": config.suite.algorithms,
        "target": target_suite(config).value,
        "stage": config.suite_stage.value,
        "waits_for": member.suite_changer.list_waits() if is_leading else {},
        "quorate": member.cluster_state.quorum.quorate,
    }


def set_suite(context: RequestContext, request: CipherSet, now: Now) -> list[Effect]:
    """Begin a change to the suite of *request*, or cancel a change away from it."""
    names = [suite.value for suite in CipherSuite]
    if request.suite not in names:
        raise Failed(*unknown("cipher suite", request.suite, names, f"Use {' or '.join(names)}."))
    suite = CipherSuite(request.suite)

    def on_started(error: PcsxError | None) -> list[Effect]:
        return context.fail(error) if error else context.ok({"suite": suite.value, "changed": True})

    def serve(member: Member) -> list[Effect]:
        config = member.cluster_state.config
        if member.suite_changer.is_busy:
            raise Failed("a cipher suite change is in progress", "Try again in a moment.")
        if suite is target_suite(config):
            return context.ok({"suite": suite.value, "changed": False})
        if config.is_changing_suite:  # away from *suite*, so this request cancels the change

            def on_proposed(proposed: Proposed, _now: Now) -> list[Effect]:
                error = NoQuorum(f"the change was not cancelled: {proposed.refusal}")
                return on_started(None if proposed.is_committed else error)

            _cancel(member.ring.log.voters.newest)  # a dry run, so that errors are reported at once
            return member.proposals.edit(_cancel, now, on_proposed)
        _require_all_nodes(member)
        return member.suite_changer.begin(suite, on_started, now)

    return context.on_leader(serve, now)


def _cancel(config: RingConfig) -> RingConfig:
    # Once the new suite is active, some nodes may no longer accept the old one.
    if config.suite_stage is not SuiteStage.PREPARE:
        raise Failed(
            f"the cipher suite {config.suite} is already active, so the change cannot be "
            "cancelled and must be allowed to finish",
            _SEE_STATUS,
        )
    return cancel_change(config)


def _require_all_nodes(member: Member) -> None:
    state = member.cluster_state
    if offline := [node.name for node in state.config.nodes if node.id not in state.members]:
        verb = "is" if len(offline) == 1 else "are"
        raise Failed(
            f"cannot change the cipher suite while {', '.join(offline)} {verb} offline",
            f"Start the offline nodes, or remove them: pcsx cluster node remove {offline[0]}",
        )
