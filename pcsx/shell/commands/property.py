"""`pcsx property`: options of the whole cluster."""

from collections.abc import Iterator, Mapping
from datetime import UTC, datetime
from typing import Final

from pcsx.change.intent import Intent
from pcsx.change.rules.options import (
    NO_WATCHDOG_HINT,
    WATCHDOG_TIMEOUT,
    is_watchdog_timeout_allowed,
)
from pcsx.cib.document import Cib
from pcsx.cib.edit import properties
from pcsx.cib.properties import options
from pcsx.cib.properties.property_sets import BOOTSTRAP, key_of, settings_under
from pcsx.errors import Finding, did_you_mean
from pcsx.shell.core import args
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import IGNORED, CommandGroup
lazy from pcsx.shell.agents.secrets import shown_cib
lazy from pcsx.shell.change.repeated_changes import retime_repeated
lazy from pcsx.shell.output.exports import descriptions_json, properties_commands
lazy from pcsx.shell.output.properties import properties_json

command = CommandGroup(
    "property",
    """Show and set cluster properties.

    \b
    Example:
        pcsx property set no-quorum-policy=freeze
    """,
    default="config",
    intent=Intent.CONFIG,
)

SET_ELSEWHERE: Final = ("cluster-name",)
"""Properties that this command does not set, because another command does."""
_READ_ONLY: Final = (
    *SET_ELSEWHERE,
    *(name for name, option in options.CLUSTER.items() if option.internal),
)

SHOW_OPTIONS = {
    "all": "Include the default values.",
    "defaults": "Show only the default values.",
    "output-format": "The output format: text, cmd or json.",
    "show-secrets": "Show passwords in clear text.",
    "full": IGNORED,
}


@command.verb("config", "show", "list", usage="[NAME]...", options=SHOW_OPTIONS)
def config(run: Run, words: list[str]) -> None:
    """Show the properties that are set. --all also shows the defaults of the other properties.

    \b
    Example:
        pcsx property config maintenance-mode
    """
    cib = shown_cib(run)
    configured = properties.properties(cib, datetime.now(UTC))
    values = dict(configured)
    if run.flag("all") or run.flag("defaults") or words:
        defaults = {
            option.name: option.default
            for option in options.CLUSTER.values()
            if not option.internal or option.default
        }
        by_key = {key_of(name): value for name, value in configured.items()}
        values = defaults if run.flag("defaults") else {**defaults, **by_key, **configured}
    if words:
        values = {name: values[key_of(name)] for name in words if key_of(name) in values}
    run.give(dict(sorted(values.items())))
    if run.option("output-format") == "json":
        run.print(properties_json(cib))
        return
    if run.output_format == "cmd":
        run.print(properties_commands({k: v for k, v in values.items() if k not in _READ_ONLY}))
        return
    lines = [f" {name}: {value}" for name, value in sorted(values.items())]
    run.print("\n".join(["Cluster Properties:", *lines]))


@command.verb("defaults", usage="[NAME]...", options={"full": "Also show advanced properties."})
def defaults(run: Run, words: list[str]) -> None:
    """Show the default values of cluster properties. --full includes advanced ones.

    \b
    Example:
        pcsx property defaults no-quorum-policy
    """
    known = {option.name: option for option in options.CLUSTER.values() if option.default}
    run.judge(
        Finding.error("property-unknown", name, f"No default value for property: '{name}'")
        for name in words
        if name not in known
    )
    names = words or [n for n, o in known.items() if run.flag("full") or not o.advanced]
    values = {name: known[name].default for name in sorted(names)}
    run.give(values)
    for name, value in values.items():
        run.print(f"{name}={value}")


@command.verb("set", usage="NAME=[VALUE]...")
def set_(run: Run, words: list[str]) -> None:
    """Set cluster properties. An empty value removes a property.

    \b
    Example:
        pcsx property set stonith-enabled=true maintenance-mode=
    """
    _set_properties(run, args.pairs(words))


@command.verb("unset", usage="NAME...")
def unset(run: Run, words: list[str]) -> None:
    """Remove cluster properties, so that their defaults apply.

    \b
    Example:
        pcsx property unset maintenance-mode
    """
    _set_properties(run, dict.fromkeys(words, ""))


def _set_properties(run: Run, values: Mapping[str, str]) -> None:
    run.judge(_check_properties(values, run.cib(), idempotent=run.flag("idempotent")))
    if mode := values.get("maintenance-mode"):
        retime_repeated(run, lambda cib: properties.set_properties(cib, {"maintenance-mode": mode}))
    if run.flag("idempotent"):
        current = {key_of(name): value for name, value in properties.properties(run.cib()).items()}
        values = {name: v for name, v in values.items() if current.get(key_of(name), "") != v}
    run.change(lambda base: properties.set_properties(base, values) if values else base)


@command.verb(
    "describe",
    usage="[NAME]...",
    options={
        "full": "Also show advanced properties.",
        "output-format": "The output format: text or json.",
    },
)
def describe(run: Run, words: list[str]) -> None:
    """Describe cluster properties, with their allowed values and defaults.

    \b
    Example:
        pcsx property describe no-quorum-policy
    """
    known = {option.name: option for option in options.CLUSTER.values()}
    run.judge(
        Finding.no_such("property-unknown", "cluster property", name, known)
        for name in words
        if name not in known
    )
    described = [known[name] for name in words or sorted(known)]
    described = [option for option in described if words or run.flag("full") or not option.advanced]
    run.give(
        [
            {"name": o.name, "type": str(o.kind), "default": o.default, "text": o.text}
            for o in described
        ]
    )
    if run.output_format == "json":
        run.print(descriptions_json(described, _READ_ONLY))
        return
    for option in described:
        run.print(f"{option.name}")
        run.print(f"  {option.text}")
        run.print(f"  Value: {option.expected}; default: {option.default or '(none)'}")


def _check_properties(
    values: Mapping[str, str], cib: Cib, *, idempotent: bool
) -> Iterator[Finding]:
    settings = [
        setting for conf in cib.tree.iterfind("configuration") for setting in settings_under(conf)
    ]
    current_keys = {entry.key for entry in settings}
    set_by_agents = {entry.name for entry in settings if entry.block.get("id") != BOOTSTRAP}
    settable = sorted({o.name for o in options.CLUSTER.values() if not o.internal})

    for name, value in values.items():
        option = options.CLUSTER.get(name)
        if value == "":
            if key_of(name) not in current_keys and not idempotent:
                yield Finding.error(
                    "property-not-set",
                    name,
                    f"Cannot remove property '{name}', it is not present in property set "
                    f"'{BOOTSTRAP}'",
                    force="property-not-set",
                )
        elif key_of(name) == WATCHDOG_TIMEOUT and not is_watchdog_timeout_allowed(value, cib):
            yield Finding.error(
                "property-watchdog",
                name,
                "stonith-watchdog-timeout can only be unset or set to 0 while SBD is disabled",
                hint=NO_WATCHDOG_HINT,
            )
        elif name in SET_ELSEWHERE or (option is not None and option.internal):
            yield Finding.error(
                "property-internal",
                name,
                f"invalid cluster property option '{name}': it is maintained by the cluster",
            )
        elif option is None and name in set_by_agents:
            continue
        elif option is None:
            yield Finding.error(
                "property-unknown",
                name,
                f"invalid cluster property option '{name}', allowed options are: "
                f"{args.listed(settable)}",
                hint=did_you_mean([name], settable),
                force="property-unknown",
            )
        elif not option.accepts(value):
            yield Finding.error(
                "property-value",
                name,
                f"'{value}' is not a valid {name} value, use {option.expected}",
                force="property-value",
            )
