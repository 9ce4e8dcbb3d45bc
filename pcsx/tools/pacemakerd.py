"""`pacemakerd`, which agents ask for its version and features."""

from typing import Final

from pcsx.cib.new_cluster import FEATURE_SET
from pcsx.tools.call import Program, ToolCall
from pcsx.tools.exits import UNSUPPORTED, ToolError
from pcsx.tools.markup import element, joined
from pcsx.tools.port import ToolResult, shown
from pcsx.tools.table import VERSION

_FEATURES: Final = ("corosync-ge-2", "lsb", "monotonic", "remote", "service", "systemd")


def pacemakerd(call: ToolCall) -> ToolResult:
    """Print the version and features. pcsx itself runs the cluster."""
    if "features" not in call.options:
        raise ToolError(
            "this cluster is managed by pcsx; only --version and --features are supported",
            UNSUPPORTED,
        )
    features = joined(element("feature", text=name) for name in _FEATURES)
    about = {"version": VERSION, "build": "pcsx", "feature_set": FEATURE_SET}
    return shown(
        [
            f"Pacemaker {VERSION} (Build: pcsx)",
            f" Supporting v{FEATURE_SET}: {' '.join(_FEATURES)}",
        ],
        element("pacemakerd", about, element("features", None, features)),
    )


PROGRAM: Final = Program(
    pacemakerd,
    "features|F",
    {
        "foreground|f pid-file|p= standby|s": "use pcsx cluster start",
        "shutdown|S": "use pcsx cluster stop",
    },
    formats=("text", "xml"),
)
