"""What `pcsx postgresql promote` shows before it forces a promotion."""

from pcsx.common.health import AgentHealth
from pcsx.services.postgresql.agent.election import ForcePreview, parse_preview
from pcsx.services.postgresql.agent.rules import NO_NODES, DatabaseRecord
from pcsx.services.postgresql.agent.wal import WalPoint
from pcsx.shell.services.postgresql.commands.database import ServerStatus
from pcsx.shell.services.postgresql.commands.recovery import describe_losses, describe_positions

RECORD = DatabaseRecord("7", "n1", frozenset({"n3", "n4"}), timeline=2)
POSITIONS = {"n2": WalPoint(2, 0x3000000), "n3": WalPoint(2, 0x3000800)}


def test_positions_include_absent_and_silent_nodes():
    servers = {
        node: ServerStatus(node, False, AgentHealth("is replaying its WAL"))
        for node in ("n2", "n3", "n4")
    }
    assert list(describe_positions(servers, RECORD, POSITIONS)) == [
        "n1 (last primary): not running",
        "n2 (replica): timeline 2, LSN 0/3000000",
        "n3 (synchronous standby): timeline 2, LSN 0/3000800",
        "n4 (synchronous standby): position unknown (is replaying its WAL)",
    ]


def test_losses_name_the_source_and_the_nodes_without_a_position():
    preview = ForcePreview("0", POSITIONS["n2"], "n3", POSITIONS["n3"], NO_NODES)
    text = "\n".join(describe_losses("n2", preview, RECORD, POSITIONS))
    assert "fetch the additional WAL from n3" in text and "any later commits on n1, n4" in text


def test_losses_measure_the_wal_of_an_abandoned_replica():
    preview = ForcePreview("0", POSITIONS["n2"], "n2", POSITIONS["n2"], frozenset({"n3"}))
    assert parse_preview(preview.text()) == preview
    losses = describe_losses("n2", preview, RECORD, POSITIONS)
    assert "Lost: 2 kB of WAL on n3 that n2 cannot fetch." in losses
