"""`constraint ticket`: resources that run only at the site that has a ticket."""

from pcsx.change.intent import Intent
from pcsx.cib.edit import constraints, operations, sets
from pcsx.shell.commands.constraint.order import set_words
from pcsx.shell.core import args
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
lazy from pcsx.shell.output.constraints import show_kind


def register(level: CommandGroup) -> None:
    """Add this module's subcommands to the command group *level*."""
    group = CommandGroup("ticket", "Make resources depend on a ticket.", default="config")
    group.verb(
        "config",
        "show",
        options={
            "full": "Also show ids.",
            "output-format": "The output format: text, cmd or json.",
        },
    )(config)
    group.verb("add", usage="TICKET [ROLE] RESOURCE [loss-policy=POLICY] [id=ID]")(add)
    group.verb("set", usage="ID... [OPTION=VALUE]... [set ID...]... setoptions ticket=TICKET ...")(
        set_
    )
    group.verb("delete", "remove", usage="TICKET RESOURCE", intent=Intent.DELETES)(delete)
    level.add_command(group)


def config(run: Run, words: list[str]) -> None:
    """Show ticket constraints.

    \b
    Example:
        pcsx constraint ticket config --full
    """
    show_kind(run, "rsc_ticket")


def add(run: Run, words: list[str]) -> None:
    """Allow a resource to run only while this site holds a ticket.

    \b
    Example:
        pcsx constraint ticket add ticketA web loss-policy=fence
    """
    names, options = args.leading_and_pairs(words)
    if not 2 <= len(names) <= 3:
        raise args.misused(run.usage)
    ticket = names[0]
    id = names[-1]
    role = names[1] if len(names) == 3 else ""

    if role.lower() in operations.OLD_ROLES:
        run.warn(
            f"Value '{role}' of option role is deprecated and should not be used, use "
            f"'{operations.current_role_name(role)}' value instead",
            code="deprecated",
        )

    constraint_id = options.pop("id", "")
    run.change(
        lambda base: constraints.ticket(
            base,
            ticket,
            id,
            role=role,
            options=options,
            constraint_id=constraint_id,
            force=run.force,
        )
    )


def set_(run: Run, words: list[str]) -> None:
    """Allow sets of resources to run only while this site holds a ticket.

    \b
    Example:
        pcsx constraint ticket set a b setoptions ticket=ticketA loss-policy=stop
    """
    new, options = set_words(run, words)
    run.change(lambda base: sets.create(base, "rsc_ticket", new, options, force=run.force))


def delete(run: Run, words: list[str]) -> None:
    """Delete the constraints between a resource and a ticket.

    \b
    Example:
        pcsx constraint ticket delete ticketA web
    """
    run.change(lambda base: constraints.delete_tickets(base, words[0], words[1]))
