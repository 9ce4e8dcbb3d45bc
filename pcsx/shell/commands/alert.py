"""`pcsx alert`: programs that the cluster runs on events, and their recipients."""

from collections.abc import Sequence

from pcsx.change.intent import Intent
from pcsx.cib.edit import alerts
from pcsx.cib.edit.alerts import AlertSettings
from pcsx.shell.core import args
from pcsx.shell.core.args import wrong_words
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
from pcsx.text.redact import masked
lazy from pcsx.cib.objects.document import Document
lazy from pcsx.protocol import TestAlert
lazy from pcsx.shell.agents.secrets import shown_cib
lazy from pcsx.shell.output.exports import alerts_as
lazy from pcsx.shell.output.others import alert_lines, alert_objects

command = CommandGroup(
    "alert",
    """Send mail, call webhooks or run scripts when something happens in the cluster.

    \b
    Example:
        pcsx alert create path=/usr/local/bin/alert id=mail
    """,
    default="config",
    intent=Intent.ANNOTATES,
)


@command.verb(
    "config",
    "show",
    usage="",
    intent=Intent.CONFIG,
    options={
        "output-format": "The output format: text, cmd or json.",
        "show-secrets": "Show passwords in clear text.",
    },
)
def config(run: Run, words: list[str]) -> None:
    """Show alerts and their recipients.

    \b
    Example:
        pcsx alert config
    """
    cib = shown_cib(run)
    run.give(alert_objects(cib))
    if run.output_format == "text":
        run.print("\n".join(alert_lines(cib)))
        return

    alerts = Document(cib).alerts
    if run.output_format == "cmd":
        for alert in alerts:
            if alert.select is not None:
                run.warn(f"{alert.id} has an event filter, which is not included in these commands")
    run.print(alerts_as(run.output_format, alerts))


def _parse_settings(
    words: Sequence[str], known: Sequence[str]
) -> tuple[dict[str, str], AlertSettings]:
    parts = args.sections(words, ("options", "meta"), once=("options", "meta"))
    main = args.pairs(args.flat(parts[""]))
    unknown = sorted(set(main) - set(known))
    if unknown:
        raise wrong_words(
            f"invalid option {args.listed(unknown)}, allowed options are: "
            f"{args.listed(sorted(known))}"
        )
    settings = AlertSettings(
        main.get("description"),
        args.pairs(args.flat(parts.get("options"))),
        args.pairs(args.flat(parts.get("meta"))),
    )
    return main, settings


@command.verb(
    "create",
    usage="path=PATH [id=ID] [description=TEXT] [options NAME=VALUE...] [meta NAME=VALUE...]",
    intent=Intent.CONFIG,
)
def create(run: Run, words: list[str]) -> None:
    """Create an alert, which runs a program when something happens in the cluster.

    Two built-in alerts send one message per incident. path=pcsx:mail accepts the options to, from,
    server, tls, ca_file, user, password, password_file and sendmail. path=pcsx:webhook accepts
    secret_url, url_file, format (json, slack or teams), token and ca_file.

    \b
    Example: send an email for each incident
        pcsx alert create path=pcsx:mail id=ops options to=ops@example.com
    Example: run your own script for each event
        pcsx alert create path=/usr/local/bin/alert options from=ha meta timeout=15s
    """
    main, settings = _parse_settings(words, ("path", "id", "description"))
    if not main.get("path"):
        raise wrong_words("required option 'path' is missing")
    run.change(lambda base: alerts.create(base, main["path"], settings, id=main.get("id", "")))


@command.verb(
    "update",
    usage="ID [path=PATH] [description=TEXT] [options NAME=VALUE...] [meta NAME=VALUE...]",
    intent=Intent.CONFIG,
)
def update(run: Run, words: list[str]) -> None:
    """Update an alert. Options that you omit are kept, and an empty value removes an option.

    \b
    Example:
        pcsx alert update mail options from=
    """
    main, settings = _parse_settings(words[1:], ("path", "description"))
    run.change(lambda base: alerts.update(base, words[0], settings, path=main.get("path")))


@command.verb("delete", "remove", usage="ID...", intent=Intent.CONFIG | Intent.DELETES)
def delete(run: Run, words: list[str]) -> None:
    """Delete alerts.

    \b
    Example:
        pcsx alert delete mail
    """
    run.change(lambda base: alerts.delete(base, words))


@command.verb("test", usage="ID [KIND] [node=NODE]")
def test(run: Run, words: list[str]) -> None:
    """Send a test event to an alert, and show the result.

    KIND is node (the default), fencing, resource or attribute. The text of the event begins with
    TEST.

    \b
    Example:
        pcsx alert test mail fencing
    """
    run.live_only("it runs a program on a node")
    names, options = args.leading_and_pairs(words)
    if not 1 <= len(names) <= 2 or set(options) - {"node"}:
        raise args.misused(run.usage)
    kind = names[1] if len(names) == 2 else "node"

    answer = run.source.call(TestAlert(names[0], kind, options.get("node", "")))
    run.give(answer)

    for delivery in answer["told"]:
        to = f" to {masked('', delivery['recipient'])}" if delivery["recipient"] else ""
        if delivery["timed_out"]:
            outcome = "timed out"
        elif delivery["ok"]:
            outcome = "ok"
        else:
            outcome = delivery["error"] or f"failed with exit status {delivery['code']}"

        run.print(f"{names[0]}{to} on {answer['node']}: {outcome}, {delivery['took_ms']} ms")
        for name in ("stdout", "stderr"):
            if text := str(delivery[name]).strip():
                run.print("\n".join(f"  {line}" for line in text.splitlines()))
        if not delivery["ok"]:
            run.set_exit_status(1)


recipient = CommandGroup(
    "recipient", "Add, change and remove recipients of alerts.", intent=Intent.CONFIG
)
command.add_command(recipient)


@recipient.verb(
    "add",
    usage="ALERT value=VALUE [id=ID] [description=TEXT] [options NAME=VALUE...] [meta ...]",
)
def add(run: Run, words: list[str]) -> None:
    """Add a recipient to an alert.

    \b
    Example:
        pcsx alert recipient add mail value=ops@example.com
    """
    main, settings = _parse_settings(words[1:], ("value", "id", "description"))
    value = main.get("value")
    if value is None:
        raise wrong_words("required option 'value' is missing")
    if not value:
        raise wrong_words("Recipient value '' is not valid.")
    run.change(
        lambda base: alerts.add_recipient(
            base, words[0], value, settings, id=main.get("id", ""), force=run.force
        )
    )


@recipient.verb(
    "update",
    usage="ID [value=VALUE] [description=TEXT] [options NAME=VALUE...] [meta NAME=VALUE...]",
)
def update_recipient(run: Run, words: list[str]) -> None:
    """Update a recipient. Options that you omit are kept, and an empty value removes an option.

    \b
    Example:
        pcsx alert recipient update mail-recipient value=ha@example.com
    """
    main, settings = _parse_settings(words[1:], ("value", "description"))
    if main.get("value") == "":
        raise wrong_words("Recipient value '' is not valid.")
    run.change(
        lambda base: alerts.update_recipient(
            base, words[0], settings, value=main.get("value"), force=run.force
        )
    )


@recipient.verb("delete", "remove", usage="ID...", intent=Intent.DELETES)
def delete_recipient(run: Run, words: list[str]) -> None:
    """Remove a recipient from an alert.

    \b
    Example:
        pcsx alert recipient delete mail-recipient
    """
    run.change(lambda base: alerts.delete(base, words, recipients=True))
