"""The table of requests: the handler of each, and the permission that ACLs must grant for it.

A new request needs a class in `protocol.py`, a handler in the module of its family, and a row here.
The requests of the services for applications are listed in `daemon/services/`.

An `OPEN` request needs no permission up front; if necessary, its handler filters or checks what it
returns or changes. `daemon/rights.py` defines the other permissions.
"""

from __future__ import annotations

from typing import Final

from pcsx import protocol as ask
from pcsx.daemon.requests import (
    agents,
    cib,
    cipher_suite,
    claims,
    cluster,
    copy_search,
    event_history,
    fencing,
    force_new,
    join_tokens,
    membership,
    quorum,
    readiness,
    remotes,
    services,
    tickets,
    tools,
    watchdog,
    witness,
)
from pcsx.daemon.requests.context import Handler
from pcsx.daemon.rights import OPEN, READ, READ_ANY, STATUS, WRITE, Right
from pcsx.daemon.services.services import REQUESTS

TABLE: Final[dict[type[ask.Request], tuple[Handler, Right]]] = {
    ask.GetStatus: (cib.status, OPEN),
    ask.GetState: (cib.state, OPEN),
    ask.NextChange: (cib.next_change, OPEN),
    ask.GetCib: (cib.cib, OPEN),
    ask.Commit: (cib.commit, OPEN),
    ask.Confirm: (cib.confirm, OPEN),
    ask.MoveDeadline: (cib.move_deadline, OPEN),
    ask.RenewLease: (cib.renew, OPEN),
    ask.Changes: (cib.changes, READ),
    ask.WaitIdle: (cib.wait, READ_ANY),
    ask.Cleanup: (cluster.cleanup, STATUS),
    ask.FailResource: (cluster.fail_resource, STATUS),
    ask.Fence: (fencing.fence, WRITE),
    ask.ConfirmFence: (fencing.confirm, WRITE),
    ask.ConfirmStopped: (claims.confirm_stopped, WRITE),
    ask.FenceHistory: (fencing.history, OPEN),
    ask.GetEvents: (event_history.events, READ),
    ask.ForgetFences: (fencing.forget, WRITE),
    ask.TicketSet: (tickets.change, STATUS),
    ask.AgentMetadata: (agents.metadata, OPEN),
    ask.NodeStop: (cluster.stop, WRITE),
    ask.NodeStart: (cluster.start, WRITE),
    ask.AtBoot: (cluster.at_boot, WRITE),
    ask.Destroy: (cluster.destroy, WRITE),
    ask.ClusterSetup: (cluster.setup, WRITE),
    ask.SetupAnswer: (cluster.setup_answer, WRITE),
    ask.Accept: (cluster.accept, WRITE),
    ask.AcceptAnswer: (cluster.accept_answer, WRITE),
    ask.NodeInfo: (cluster.info, OPEN),
    ask.RingStatus: (cluster.ring, OPEN),
    ask.QuorumInfo: (quorum.info, OPEN),
    ask.QuorumUpdate: (quorum.update, WRITE),
    ask.QuorumExpect: (quorum.expect, WRITE),
    ask.QuorumUnblock: (quorum.unblock, WRITE),
    ask.WitnessAdd: (witness.add, WRITE),
    ask.WitnessSet: (witness.decide, WRITE),
    ask.Tool: (tools.tool, OPEN),
    ask.Transitions: (cluster.transitions, READ),
    ask.ClusterToken: (join_tokens.token, WRITE),
    ask.TokenList: (join_tokens.listed, WRITE),
    ask.TokenRevoke: (join_tokens.revoke, WRITE),
    ask.TokenRecord: (join_tokens.record, WRITE),
    ask.ClusterJoin: (membership.join, WRITE),
    ask.ClusterForceNew: (force_new.force_new, WRITE),
    ask.ClusterRejoin: (force_new.rejoin, WRITE),
    ask.NodeAdmit: (membership.admit, WRITE),
    ask.NodeRemove: (membership.remove, WRITE),
    ask.NodeRename: (membership.rename, WRITE),
    ask.ClusterRename: (membership.rename_cluster, WRITE),
    ask.LinkChange: (membership.link, WRITE),
    ask.CipherSet: (cipher_suite.set_suite, WRITE),
    ask.CipherStatus: (cipher_suite.show_suite, READ),
    ask.KeyRotate: (membership.rotate, WRITE),
    ask.NodeKeyRotate: (membership.rotate_own, WRITE),
    ask.KeyStatus: (membership.key_status, WRITE),
    ask.ClusterDiscover: (membership.discover, WRITE),
    ask.RingStats: (services.stats, OPEN),
    ask.StoreGet: (services.store_get, READ_ANY),
    **{request: (services.ask, right) for request, right in REQUESTS.items()},
    ask.Diary: (cluster.diary, READ),
    ask.RunAgent: (agents.run, WRITE),
    ask.CheckReadiness: (readiness.check, WRITE),
    ask.RunMonitors: (readiness.run_monitors, WRITE),
    ask.SearchCopies: (copy_search.search, WRITE),
    ask.TestAlert: (agents.test_alert, WRITE),
    ask.GetHardware: (fencing.hardware, READ),
    ask.CheckWatchdog: (watchdog.check, READ),
    ask.TestWatchdog: (watchdog.test, WRITE),
    ask.ProbeDevices: (fencing.probe, WRITE),
    ask.RemoteAdd: (remotes.add, WRITE),
    ask.RemoteRecord: (remotes.record, WRITE),
    ask.RemoteRemove: (remotes.remove, WRITE),
}
