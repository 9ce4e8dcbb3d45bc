"""`crm_shadow`: manage shadow configurations; CIB_shadow selects one for the other tools."""

from typing import Final

from pcsx.cib.document import Cib
from pcsx.cib.new_cluster import SCHEMA
from pcsx.cib.pacemaker.pacemaker_diff import difference, plain_tree, text_of
from pcsx.shell.core.run import Run
from pcsx.shell.sources import shadows
from pcsx.tools.call import Program, ToolCall
from pcsx.tools.cibadmin import empty_cib
from pcsx.tools.exits import CANNOT_CREATE, ERROR, NO_SUCH, OK, ToolError
from pcsx.tools.markup import element
from pcsx.tools.port import ToolResult, shown

_NAMED_COMMANDS: Final = ("create", "create-empty", "commit", "delete", "reset", "switch")
_ACTIVE_COMMANDS: Final = ("which", "display", "diff", "file", "edit")


def crm_shadow(call: ToolCall) -> ToolResult:
    """Create, show and commit shadow configurations."""
    options = call.options
    command = options.last((*_NAMED_COMMANDS, *_ACTIVE_COMMANDS))
    if not command:
        raise ToolError("no option was specified")
    if command in _ACTIVE_COMMANDS:
        return _run_on_active_shadow(call, command)

    name = options[command]
    force = ["--force"] if "force" in options else []
    active = call.env.get(shadows.VARIABLES[1]) or name
    if command in ("commit", "delete") and active != name and not force:
        raise ToolError(
            f"{name} is not the active shadow (that is {active}); use --force to {command} it"
        )

    if command == "switch":
        shadows.existing(name)
    elif command == "create-empty":
        if shadows.path(name).exists() and not force:
            raise ToolError(
                f"shadow {name} already exists; use --force to replace it", CANNOT_CREATE
            )
        text = empty_cib(options.get("validate-with", SCHEMA)).stdout
        shadows.write(name, Cib.from_bytes(text.encode()))
    else:
        verb = "new" if command == "create" else command
        result = call.host.command(*force, "cib", verb, name, captured=call.is_xml)
        if result.status or command != "create":
            return result

    # A program cannot change its caller's environment.
    line = f"To use it: export CIB_shadow={name}"
    return shown([line], element("instruction", text=line))


def _run_on_active_shadow(call: ToolCall, command: str) -> ToolResult:
    """Run a command on the shadow that CIB_shadow names."""
    name = call.env.get(shadows.VARIABLES[1], "")
    if not name:
        raise ToolError("CIB_shadow is not set to a shadow configuration", NO_SUCH)
    if command == "which":
        return shown([name], element("shadow", {"instance": name}))

    path = shadows.file_in_use(name) or ""
    if command == "file":
        return shown([path], element("shadow", {"instance": name, "file": path}))
    if command == "edit":
        return call.host.command("-f", path, "cluster", "edit", captured=False)

    shadow = Cib.from_bytes(call.host.read(path))
    tag = "content"
    text = shadow.to_bytes().decode()
    if command == "diff":
        live = Run(())
        live.bypass_shadow()
        patchset = difference(plain_tree(live.cib()), plain_tree(shadow))
        tag = "xml-patchset"
        text = "" if patchset is None else text_of(patchset)

    xml = element("shadow", {"instance": name}, element(tag, text=text))
    return ToolResult(ERROR if command == "diff" and text else OK, text, xml=xml)


PROGRAM: Final = Program(
    crm_shadow,
    """which|w display|p edit|E diff|d file|F create|c+ create-empty|e+ commit|C+ delete|D+
    reset|r+ switch|s+ force|f batch|b all|a validate-with|v=""",
    formats=("text", "xml"),
    prefixes=True,
)
