"""`crm_verify`: whether a configuration is valid."""

from typing import Final

from pcsx.cib.document import Cib
from pcsx.cib.validation.change_check import check_cib
from pcsx.cib.validation.ignored_settings import ignored_settings
from pcsx.errors import Refused, Severity
from pcsx.pe.model import WorkingSet
from pcsx.pe.read.working_set import working_set
from pcsx.tools.call import Program, ToolCall
from pcsx.tools.exits import INVALID, ToolError
from pcsx.tools.port import ToolResult


def crm_verify(call: ToolCall) -> ToolResult:
    """Check a configuration; the exit status is 78 if it has errors."""
    options = call.options
    try:
        cib = _cib(call)
    except Refused as refused:
        raise ToolError(str(refused), INVALID) from None
    if "save-xml" in options:
        call.host.write(options["save-xml"], cib.to_bytes().decode(), mode=0o600)
    errors = [finding.text for finding in check_cib(cib) if finding.severity is Severity.ERROR]
    errors += ignored_settings(cib)
    if _lacks_device(working_set(cib, call.host.now())):
        errors.append(
            "fencing is enabled but no fence device is configured, so no resource will start"
        )
    if not errors:
        return ToolResult()
    if "quiet" in options:
        return ToolResult(INVALID)
    details = [f"  error: {text}" for text in errors if "verbose" in options or call.is_xml]
    raise ToolError("\n".join(("Errors found during check: config not valid", *details)), INVALID)


def _cib(call: ToolCall) -> Cib:
    source = call.options.last(("live-check", "xml-file", "xml-text", "xml-pipe"))
    if not source:
        raise ToolError("missing option: --live-check, --xml-file, --xml-text or --xml-pipe")
    if source == "live-check":
        return call.view.document()
    value = call.options[source]
    return Cib.from_bytes(value.encode() if source == "xml-text" else call.host.read(value or "-"))


def _lacks_device(work: WorkingSet) -> bool:
    primitives = [primitive for top in work.resources for primitive in top.primitives()]
    has_device = any(primitive.is_fence_device for primitive in primitives)
    can_fence = has_device or (work.options.have_watchdog and work.options.watchdog_timeout_ms)
    can_fence = can_fence or work.options.have_leases
    return bool(primitives) and work.options.fencing_enabled and not can_fence


PROGRAM: Final = Program(
    crm_verify,
    "live-check|L xml-file|x= xml-text|X= xml-pipe|p save-xml|S= quiet|q",
    formats=("text", "xml"),
)
