"""The `vm` command group. The cluster stores the definitions of guests for all hosts."""

from pcsx.catalog.vm import VIRTUAL_DOMAIN, VM_AGENT
from pcsx.change.intent import Intent
from pcsx.cib.document import Cib
from pcsx.cib.edit import read, resources
from pcsx.errors import Failed
from pcsx.shell.base.files import read_text
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
from pcsx.text.redact import HIDDEN
lazy from pcsx.services.vm.agent.definition import memory_mib
lazy from pcsx.services.vm.domain_xml import indented_xml, masked_xml, unmasked_xml
lazy from pcsx.shell.nodes.readiness import check_start_readiness
lazy from pcsx.shell.nodes.transient import set_transient, transient_value
lazy from pcsx.shell.output.running import nodes_of, read_now
lazy from pcsx.shell.services.vm.commands import definitions
lazy from pcsx.shell.services.vm.commands.conversion import convert_guests

command = CommandGroup(
    "vm",
    """Show and change the definitions of virtual machines. `pcsx recipe run vm` adds a guest.

    \b
    Example:
        pcsx vm show vm1
    """,
)


def _parameters(cib: Cib, id: str) -> dict[str, str]:
    """Return the parameters of *id*, which must use the agent `ocf:pcsx:vm`."""
    read.require_resource(cib, id)
    if (agent := read.agent_of(cib, id)) != VM_AGENT:
        hint = (
            (f"To convert it to that agent, run: pcsx vm convert {id}")
            if agent == VIRTUAL_DOMAIN
            else ""
        )
        raise Failed(f"{id} does not use the agent ocf:pcsx:vm", hint)
    return read.every_parameter(cib, id)


@command.verb(
    "show",
    usage="ID",
    intent=Intent.READS,
    options={"show-secrets": "Show passwords in clear text."},
)
def show(run: Run, words: list[str]) -> None:
    """Print the domain XML that is used to start a guest.

    \b
    Example:
        pcsx vm show vm1
    """
    params = _parameters(run.cib(), words[0])
    xml = params.get("definition", "")
    xml = indented_xml(xml if run.flag("show-secrets") else masked_xml(xml))
    run.give({"id": words[0], "uuid": params.get("uuid", ""), "definition": xml})
    run.print(xml)


@command.verb("define", usage="ID FILE")
def define(run: Run, words: list[str]) -> None:
    """Replace the domain XML of a guest. The change takes effect the next time the guest starts.

    Every node is checked first. The guest keeps running, and keeps its current virtual hardware
    even if it is migrated.

    \b
    Example:
        pcsx vm define vm1 vm1.xml
    """
    id, path = words
    params = _parameters(run.cib(), id)
    xml = definitions.checked_definition(path, read_text(path))
    if HIDDEN in xml:
        xml = unmasked_xml(xml, params.get("definition", ""))
    if HIDDEN in xml:
        hint = f"To get the definition with its passwords, run: pcsx vm show {id} --show-secrets"
        raise Failed(f"{path} contains asterisks in place of a password", hint)
    definitions.identify(id, xml, (), "", params.get("uuid", ""))
    definitions.refuse_shared_identity(run.cib(), id, xml)

    def edit(base: Cib) -> Cib:
        return resources.update(base, id, instance={"definition": xml}, meta={})

    if run.is_live and (candidate := edit(run.cib())) != run.cib():
        # Nodes check only resources that should run. This copy is never committed.
        run.judge(
            check_start_readiness(resources.manage(resources.enable(candidate, [id]), [id]), [id])
        )
    if run.change(edit):
        if run.is_live and not run.flag("dry-run"):
            _publish_size(run, id, xml)
        run.done(
            "The new definition takes effect the next time the guest starts. To restart it now, "
            f"run: pcsx resource restart {id}"
        )


def _publish_size(run: Run, id: str, xml: str) -> None:
    """Correct the guest's size on the hosts that do not run it, whose agents are not called."""
    name = f"pcsx-memory-{id}"
    hosts = nodes_of(run.cib(), id)
    for node in read_now(run.cib()).nodes:
        if node.online and node.name not in hosts and transient_value(run.cib(), node.name, name):
            set_transient(run, node.name, name, str(memory_mib(xml)))


@command.verb("convert", usage="ID...")
def convert(run: Run, words: list[str]) -> None:
    """Convert VirtualDomain resources to the ocf:pcsx:vm agent. Their guests keep running.

    The definition is read from the file specified by the config parameter, and is stored in the
    cluster. Constraints, health checks and meta attributes are not changed.

    \b
    Example:
        pcsx vm convert vm1 --wait
    """
    run.live_only("it reads the guests' definitions on the nodes")
    convert_guests(run, words)
