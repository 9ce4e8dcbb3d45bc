"""`resource promote` and `demote`: crm's commands that set the role of a promotable clone."""

from pcsx.cib.document import Cib
from pcsx.cib.edit import read, resources
from pcsx.cib.properties.attributes import is_promotable, outermost
from pcsx.errors import Finding, Refused
from pcsx.shell.core import args
from pcsx.shell.core.run import Run
from pcsx.shell.core.wanted import Expectation
from pcsx.shell.core.words import CommandGroup
from pcsx.shell.pacemaker.dialect import acts_as_crm


def register(level: CommandGroup) -> None:
    """Add this module's subcommands to the command group *level*."""
    level.verb("promote", usage="ID")(promote)
    level.verb("demote", usage="ID")(demote)


def promote(run: Run, words: list[str]) -> None:
    """Allow the instances of a promotable clone to be promoted again after `demote`.

    \b
    Example:
        pcsx resource promote db-clone
    """
    _set_target_role(run, words, "Promoted")


def demote(run: Run, words: list[str]) -> None:
    """Demote all instances of a promotable clone. They stay demoted until you run `promote`.

    \b
    Example:
        pcsx resource demote db-clone --wait
    """
    _set_target_role(run, words, "Unpromoted")


def _set_target_role(run: Run, words: list[str], role: str) -> None:
    if len(words) != 1:
        raise args.misused(run.usage)
    cib = run.cib()
    read.require_resource(cib, words[0])
    id = outermost(cib, words[0])
    if not _is_in_promotable_clone(cib, words[0], id):
        text = f"'{words[0]}' cannot be promoted, because it is not in a promotable clone"
        raise Refused([Finding.error("not-promotable", words[0], text)])
    if acts_as_crm(run):  # a member's own target-role would override that of the clone
        run.change(lambda base: resources.set_state(base, [id], "target-role", role))
    else:
        run.change(lambda base: resources.set_meta(base, id, {"target-role": role}))
    run.wanted.expectations.append(Expectation(id, promoted=role == "Promoted"))


def _is_in_promotable_clone(cib: Cib, name: str, id: str) -> bool:
    if name != id:
        return is_promotable(cib, name)
    return any(
        is_promotable(cib, str(child.get("id")))
        for clone in cib.tree.iter("clone", "master")
        if clone.get("id") == id
        for child in clone.iter("primitive", "group")
    )
