"""Find the parameters that agents declare private (secret), and mask them in displays."""

import re
import sys
from collections.abc import Collection

from pcsx.cib.security.secrets import with_stars
from pcsx.text.plain_text import one_line
from pcsx.text.redact import masked
lazy from pcsx.agents.names import parse_agent
lazy from pcsx.cib.document import Cib
lazy from pcsx.pe.output.masking import mask_transition
lazy from pcsx.pe.transition import Transition
lazy from pcsx.shell.agents.lookup import Agents
lazy from pcsx.shell.context import CommandContext


def private_in(
    run: CommandContext, cib: Cib, names: Collection[str] | None = None
) -> frozenset[str]:
    """Return the parameters that the agents of *cib* declare private.

    Reading an agent's metadata adds them to `run.private`. With *names*, only the agents of
    resources that have one of these parameters are queried.
    """
    owners = {
        owner
        for pair in cib.tree.iterfind("configuration/resources//instance_attributes/nvpair")
        if names is None or pair.get("name") in names
        for owner in pair.iterancestors("primitive", "template")
    }
    if not owners:
        return frozenset(run.private)

    # A primitive that uses a template has the template's agent.
    templates = {template.get("id"): template for template in cib.tree.iter("template")}
    definitions = (templates.get(owner.get("template", ""), owner) for owner in owners)
    agent_names = {
        ":".join(filter(None, map(definition.get, ("class", "provider", "type"))))
        for definition in definitions
    }

    agents = Agents(run)
    for agent in sorted(agent_names):
        if (name := parse_agent(agent)) is not None and str(name) not in run.described:
            agents.metadata(name)
    return frozenset(run.private)


def private_names(run: CommandContext, old: Cib, new: Cib) -> frozenset[str]:
    """Return the private parameters to mask in a comparison of *old* and *new*.

    Unchanged parameters count too, because a difference shows whole definitions.
    """
    return private_in(run, old) | private_in(run, new)


def learn_private_words(run: CommandContext, cib: Cib) -> None:
    """Add the private parameters that occur on the command line to `run.private`."""
    private_in(run, cib, {name for word in run.argv for name in re.findall(r"[\w-]+", word)})


def shown_cib(run: CommandContext, cib: Cib | None = None) -> Cib:
    """Return the configuration, or *cib*, for display. Secrets are masked unless asked for.

    Every command that displays the configuration must read it through this function.
    """
    cib = run.cib() if cib is None else cib

    # The commands exist to be run again, and would set each password to asterisks.
    if run.flag("show-secrets") or run.output_format == "cmd":
        return cib

    is_on_screen = run.output_format == "text" and not run.as_json and sys.stdout.isatty()
    return with_stars(cib, private_in(run, cib), one_line if is_on_screen else str)


def shown_transition(run: CommandContext, transition: Transition, cib: Cib) -> Transition:
    """Return the *transition* that was computed for *cib*, with its secrets masked."""
    private = private_in(run, cib)
    return mask_transition(transition, lambda name, value: masked(name, value, private))
