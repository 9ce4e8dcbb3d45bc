"""pcsx under the name of another program: `crm`, `crm_diff`, `crm_verify`, `crm_shadow`, …

Tools that agents call often (`crm_attribute`, `cibadmin`, …) are answered by the daemon, or by
`pcsx.offline` for a file. This module has the programs for people and Ansible roles, with the
options and exit status of the original.
"""

from __future__ import annotations

import contextlib
import io
import os
import re
import sys
from collections.abc import Callable, Mapping, Sequence
from datetime import UTC, datetime
from typing import Final

from pcsx import __version__, cli
from pcsx.cib.change_check import check_cib
from pcsx.cib.document import Cib
from pcsx.cib.pacemaker_diff import apply_difference, difference, plain_tree, read_element, text_of
from pcsx.corosync.tools import corosync_cfgtool, corosync_quorumtool
from pcsx.daemon.tools.fencing import event_status, event_text, event_xml, events
from pcsx.daemon.tools.port import VERSION, Wrong, not_found
from pcsx.daemon.tools.words import Options, parsed
from pcsx.errors import NoCluster, PcsxError, Refused, Severity
from pcsx.protocol import FenceHistory
from pcsx.served_tools import SERVED, call_tool
from pcsx.shell.commands.status import read_state
from pcsx.shell.compat import launcher, mon, resource_lists
from pcsx.shell.core.files import read_bytes, xml_of
from pcsx.shell.core.run import Run
from pcsx.shell.foreign.crm_words import as_pcsx
from pcsx.shell.sources import shadows

USAGE: Final = 64
INVALID: Final = 78
NO_SUCH: Final = 105
_QUOTED: Final = re.compile(r'^([^\s"=]+=)"([^"]*)"$')
_MON: Final = """one-shot|1 output-as= as-xml|X inactive|r group-by-node|n show-node-attributes|A
    output-to= as-html|h= interval|i= quiet|Q verbose|V daemonize|d pid-file|p= failcounts|f
    operations|o timing-details|t tickets|c brief|b show-detail|R hide-headers|D neg-locations|L?
    fence-history|m? disable-ncurses|N include|I= exclude|U= simple-status|s version|$ node=
    resource= nodes"""


def main(name: str, words: Sequence[str]) -> int:
    """Run the program *name* once and return its exit status."""
    program = PROGRAMS.get(name)
    if program is None:
        return call_tool(name, words)
    try:
        status = program(tuple(words))
        sys.stdout.flush()
        return status
    except BrokenPipeError:  # the reader closed the pipe: `crm_mon -1 | head`
        os.dup2(os.open(os.devnull, os.O_WRONLY), 1)
        return 141
    except Wrong as wrong:
        print(f"{name}: {wrong}", file=sys.stderr)
        return USAGE
    except NoCluster as error:
        print(f"{name}: {launcher.UNREACHED.get(name, launcher.NOT_CONNECTED)}", file=sys.stderr)
        print(f"{name}: {error}", file=sys.stderr)
        return _WITHOUT_CLUSTER.get(name, launcher.DISCONNECTED)
    except PcsxError as error:
        print(f"{name}: {error}", file=sys.stderr)
        return error.exit_status


_WITHOUT_CLUSTER: Final = {
    "corosync-cfgtool": 1,
    "corosync-quorumtool": 1,
    "crm_verify": launcher.NO_INPUT,
}
"""The exit status without a running cluster, for tools that do not return `DISCONNECTED`."""


def is_known(name: str) -> bool:
    """Return whether pcsx can replace the program *name*."""
    return name in PROGRAMS or name in SERVED


def crm(words: tuple[str, ...]) -> int:
    """Behave like crmsh; a command that needs one of Pacemaker's tools runs it from here."""
    if words == ("--version",):
        print(f"crm 4.4.1 (pcsx {__version__})")
        return 0
    # crmsh parses its arguments a second time, which removes the quotes of NAME="VALUE".
    translated = as_pcsx([_QUOTED.sub(r"\1\2", word) for word in words])
    if translated[0].startswith("!"):
        return main(translated[0][1:], translated[1:])
    return cli.run(translated)


def crm_mon(words: tuple[str, ...]) -> int:
    """Print the state once; with --daemonize, the daemon writes it regularly."""
    options, _ = parsed(words, _MON)
    if "daemonize" in options:
        run_dir = os.environ.get("PCSX_RUN_DIR") or "/run/pcsx"
        program = f"{run_dir}/compat/crm_mon"  # a loop around single calls
        if not os.path.exists(program):
            raise NoCluster(f"no pcsx daemon runs here: {program} does not exist")
        os.execv(program, [program, *words])
    if "version" in options:
        print(f"Pacemaker {VERSION}\nWritten by pcsx")
        return 0
    run = Run(())
    value, work = read_state(run)
    if "nodes" in options:
        from pcsx.shell.secrets import shown_cib

        print("\n".join(mon.show(shown_cib(run), value, options.get("node", ""))))
        return 0
    if "simple-status" in options:
        status, line = mon.as_line(value)
        print(line, end="")
        return status
    kind = options.get("output-as") or ("xml" if "as-xml" in options else "text")
    whole = options.get("fence-history", "3" if kind == "xml" else "") == "3"
    fencings = _fencings(run, whole=whole) if run.is_live else None
    if kind == "xml":
        text = mon.as_xml(value, work, run.cib(), options, VERSION, fencings)
    else:
        text = mon.as_text(value, work, run.cib(), options, VERSION, fencings)
        text = mon.as_html(text) if kind == "html" or "as-html" in options else text
    target = options.get("output-to") or options.get("as-html") or "-"
    if target == "-":
        print(text, end="")
    else:
        run.write_file(target, text, mode=0o644)
    return 0


def _fencings(run: Run, *, whole: bool) -> list[mon.FencingEvent]:
    """Return the cluster's fencings, the newest first."""
    told = run.source.call(FenceHistory())["history"]
    return [
        mon.FencingEvent(event_status(case), event_text(case, whole=whole), event_xml(case))
        for case in events(told, whole=whole)
    ]


def crm_resource(words: tuple[str, ...]) -> int:
    """Wait, restart and list in this process; the daemon handles all other options."""
    if not _IS_HERE.search(f" {' '.join(words)} "):
        return call_tool("crm_resource", words)
    options, _ = parsed(words, _RESOURCE)
    limit_s = options.get("timeout", "3600").removesuffix("s")
    if "wait" in options:
        return cli.run(["status", "wait", limit_s])
    if "restart" in options:
        if "resource" not in options:
            raise Wrong("missing option --resource")
        node = [options["node"]] if "node" in options else []
        return cli.run(["resource", "restart", options["resource"], *node, f"--wait={limit_s}"])
    for option, command in (("list-standards", "standards"), ("list-ocf-providers", "providers")):
        if option in options:
            return cli.run(["resource", command])
    if "list-agents" in options:
        return cli.run(["resource", "agents", options["list-agents"]])
    if "show-metadata" in options:
        return _show_metadata(options["show-metadata"])
    return _resource_lists(options)


_IS_HERE: Final = re.compile(
    r" (-[LlaA]|--(wait|restart|list|list-raw|constraints|stack|list-standards|list-ocf-providers"
    r"|list-agents[ =]\S+|show-metadata[ =]\S+)) "
)
_RESOURCE: Final = """wait restart resource|r= node|N= timeout|T= force|f quiet|Q verbose|V list|L
    list-raw|l constraints|a stack|A list-standards list-ocf-providers list-agents= show-metadata=
    output-as="""


def _resource_lists(options: Options) -> int:
    """Print all resources, their names, or the constraints of one."""
    if options.get("output-as", "text") != "text":
        raise Wrong("this list is only available as text; crm_mon --output-as=xml has the state")
    work = read_state(Run(()))[1]
    if "list" in options:
        lines: list[str] | None = resource_lists.resource_list(work)
    elif "list-raw" in options:
        lines = resource_lists.instance_names(work)
    elif "resource" not in options:
        raise Wrong("missing option --resource")
    else:
        lines = resource_lists.constraint_list(
            work, options["resource"], recursive="stack" in options, exact="force" in options
        )
    if lines is None:
        said = not_found("Resource", options["resource"])
        print(said.stderr, end="", file=sys.stderr)
        return said.status
    print("".join(f"{line}\n" for line in lines), end="")
    return 0


def _show_metadata(name: str) -> int:
    """Print the metadata of an agent unchanged."""
    from pcsx.agents.invoke import metadata_invocation
    from pcsx.agents.types import Invocation
    from pcsx.shell.agent_runs import run_here
    from pcsx.shell.agents import Agents

    known = Agents(Run(()))
    agent = known.resolve(name)
    child = metadata_invocation(agent, known.installed.host)
    if not isinstance(child, Invocation) or not known.installed.has(agent):
        raise Refused([known.unknown(agent)])
    print(run_here(child).stdout.decode(errors="replace").rstrip())
    return 0


def pcsd(words: tuple[str, ...]) -> int:
    """Refuse to start: Ansible roles only ask pcsd for its version, which `__main__` answers."""
    raise Wrong("the pcsx daemon replaces pcsd: systemctl start pcsx")


def crm_standby(words: tuple[str, ...]) -> int:
    """Set, show or delete the node attribute `standby`; the permanent value is shown first."""
    name = "--name=standby"
    if not _SHOWS.search(f" {' '.join(words)} "):
        return call_tool("crm_attribute", (name, *words))
    with contextlib.redirect_stderr(io.StringIO()) as said:
        status = call_tool("crm_attribute", (name, *words, "--lifetime=forever"))
    if status == NO_SUCH:
        return call_tool("crm_attribute", (name, *words, "--lifetime=reboot", "--default=off"))
    sys.stderr.write(said.getvalue())
    return status


_SHOWS: Final = re.compile(r" (-\w*G\w*|--query|--get-value) ")


def crm_simulate(words: tuple[str, ...]) -> int:
    """Run `pcsx simulate`, which accepts the same options."""
    status = cli.run(["simulate", *words])
    return launcher.NO_INPUT if status == NoCluster.exit_status else status


# --- files ----------------------------------------------------------------------------------------


def _cib_of(options: Options, file: str, text: str) -> Cib:
    """Return the configuration from a file or text in *options*, or from standard input."""
    if text in options:
        return Cib.from_bytes(options[text].encode())
    path = options.get(file) or "-"
    return Cib.from_bytes(xml_of(read_bytes(path), path))


def crm_diff(words: tuple[str, ...]) -> int:
    """Print the difference between two configurations; the exit status is 1 if they differ."""
    options, _ = parsed(
        words,
        "original|o= original-string|O= new|n= new-string|N= patch|p= cib|c no-version|u stdin|s "
        "verbose|V version|$",
    )
    old = plain_tree(_cib_of(options, "original", "original-string"))
    if "patch" in options:
        apply_difference(old, read_element(read_bytes(options["patch"])))
        print(text_of(old), end="")
        return 0
    if not options.keys() & {"new", "new-string", "stdin"}:
        raise Wrong("missing option: --new, --new-string or --patch")
    new = plain_tree(_cib_of(options, "new", "new-string"))
    found = difference(old, new, with_version="no-version" not in options)
    if found is None:
        return 0
    print(text_of(found), end="")
    return 1


def crm_verify(words: tuple[str, ...]) -> int:
    """Check a configuration; the exit status is 78 if it has errors."""
    options, _ = parsed(
        words,
        "live-check|L xml-file|x= xml-text|X= xml-pipe|p save-xml|S= quiet|q verbose|V version|$",
    )
    if "live-check" in options:
        cib = Run(()).cib()
    elif options.keys() & {"xml-file", "xml-text", "xml-pipe"}:
        try:
            cib = _cib_of(options, "xml-file", "xml-text")
        except Refused as refused:
            print(f"crm_verify: {refused}", file=sys.stderr)
            return INVALID
    else:
        raise Wrong("missing option: --live-check, --xml-file, --xml-text or --xml-pipe")
    if "save-xml" in options:
        Run(()).write_file(options["save-xml"], cib.to_bytes())
    errors = [each.text for each in check_cib(cib) if each.severity is Severity.ERROR]
    if _lacks_device(cib):
        errors.append("fencing is required, and there is no fence device: nothing will start")
    if not errors:
        return 0
    if "quiet" not in options:
        print("crm_verify: Errors found during check: config not valid", file=sys.stderr)
        for text in errors if "verbose" in options else []:
            print(f"  error: {text}", file=sys.stderr)
    return INVALID


def _lacks_device(cib: Cib) -> bool:
    from pcsx.pe.read.working_set import working_set

    work = working_set(cib, datetime.now(UTC))
    primitives = [one for top in work.resources for one in top.primitives()]
    devices = [one for one in primitives if one.agent[0] == "stonith"]
    return bool(primitives) and work.options.fencing_enabled and not devices


def crm_shadow(words: tuple[str, ...]) -> int:
    """Create, show and commit shadow configurations; CIB_shadow selects one for other tools."""
    options, _ = parsed(
        words,
        "which|w display|p edit|E diff|d file|F create|c= create-empty|e= commit|C= delete|D= "
        "reset|r= switch|s= force|f batch|b all|a validate-with|v= verbose|V version|$",
    )
    force = ["--force"] if "force" in options else []
    if name := options.get("commit"):
        return cli.run([*force, "cib", "commit", name])
    if name := options.get("delete"):
        return cli.run([*force, "cib", "delete", name])
    if name := options.get("reset"):
        return cli.run(["cib", "reset", name])
    if name := options.get("create"):
        return cli.run([*force, "cib", "new", name]) or _switched(name)
    if name := options.get("create-empty"):
        if shadows.path(name).exists() and not force:
            print(
                f"crm_shadow: a shadow {name} exists already; --force replaces it", file=sys.stderr
            )
            return 73
        shadows.write(name, Cib.from_bytes(_EMPTY))
        return _switched(name)
    if name := options.get("switch"):
        shadows.existing(name)
        return _switched(name)
    return _of_active(options)


def _switched(name: str) -> int:
    """Print how to use the shadow, since a program cannot change its caller's environment."""
    print(f"To use it: export CIB_shadow={name}")
    return 0


def _of_active(options: Options) -> int:
    """Run the options about the shadow that CIB_shadow names."""
    name = os.environ.get(shadows.VARIABLES[1], "")
    if not name:
        print("crm_shadow: CIB_shadow names no shadow configuration", file=sys.stderr)
        return NO_SUCH
    if "which" in options:
        print(name)
        return 0
    path = shadows.file_in_use(name) or ""
    if "file" in options:
        print(path)
        return 0
    if "edit" in options:
        return cli.run(["-f", path, "cluster", "edit"])
    now = Cib.from_bytes(read_bytes(path))
    if "display" in options:
        print(now.to_bytes().decode(), end="")
        return 0
    if "diff" in options:
        live = Run(())
        live.ignores_copies = True
        found = difference(plain_tree(live.cib()), plain_tree(now))
        if found is not None:
            print(text_of(found), end="")
        return int(found is not None)
    raise Wrong("no option was given")


_EMPTY: Final = (
    b'<cib validate-with="pacemaker-3.9" epoch="0" num_updates="0" admin_epoch="0"><configuration>'
    b"<crm_config/><nodes/><resources/><constraints/></configuration><status/></cib>"
)

PROGRAMS: Final[Mapping[str, Callable[[tuple[str, ...]], int]]] = {
    "corosync-cfgtool": corosync_cfgtool,
    "corosync-quorumtool": corosync_quorumtool,
    "crm": crm,
    "crm_diff": crm_diff,
    "crm_mon": crm_mon,
    "crm_resource": crm_resource,
    "crm_shadow": crm_shadow,
    "crm_simulate": crm_simulate,
    "crm_standby": crm_standby,
    "crm_verify": crm_verify,
    "pcsd": pcsd,
}
"""Programs that run here, by name."""


if __name__ == "__main__":
    sys.exit(main(sys.argv[1], sys.argv[2:]))
