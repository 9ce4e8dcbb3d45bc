"""Validate cluster properties across their sets: unsupported rules, and overridden values."""

from collections.abc import Iterator

from pcsx.cib.properties.cluster_options import ClusterOptions, QuorumPolicy, options_from
from pcsx.cib.properties.property_sets import Setting, prevailing
from pcsx.errors import Finding


def check_settings(settings: list[Setting]) -> Iterator[Finding]:
    """Yield an error for each rule that an option cannot have, and warn about overrides."""
    effective = prevailing(candidate for candidate in settings if candidate.rule is None)
    yield from _check_ignored_quorum(options_from(effective))

    for setting in settings:
        option = setting.option
        id = str(setting.block.get("id"))
        if option is None:
            continue

        # `clockless` options are read by the daemon, which does not evaluate rules. Those that
        # `follows_clock` may have a rule anyway, which only the scheduler evaluates.
        if setting.rule is not None and option.follows_clock:
            yield Finding.warning(
                "option-rule",
                id,
                f"{id}: the scheduler applies the rule for {setting.name}, but a lost node with a "
                "different clock might evaluate that rule differently. As a result, a lost node's "
                "resources will not be taken over without fencing",
            )
        elif setting.rule is not None and option.clockless:
            yield Finding.error(
                "option-rule",
                id,
                f"{id}: {setting.name} cannot have a rule, because every node must agree on its "
                "value regardless of its clock",
                hint=f"Set it without a rule: pcsx property set {setting.name}=VALUE",
                force="option-rule",
            )

        winner = effective.get(option.name)
        if setting.rule is not None or winner is None or not option.default:
            continue
        is_same_place = (winner.block, winner.name) == (setting.block, setting.name)
        if not is_same_place and option.value_of(winner.value) != option.value_of(setting.value):
            yield Finding.warning(
                "option-overridden",
                id,
                f"{setting.name}={setting.value} in {id} has no effect:"
                f" {winner.name}={winner.value} in {winner.block.get('id')} overrides it",
                hint=f"To keep only one value, run: pcsx property set {setting.name}=VALUE",
            )


def _check_ignored_quorum(options: ClusterOptions) -> Iterator[Finding]:
    """Warn if only one of the two options is set that together allow starts without quorum."""
    ignores = options.no_quorum_policy is QuorumPolicy.IGNORE
    if ignores and not options.unsafe_two_node:
        yield Finding.warning(
            "option-no-effect",
            "cluster",
            "no-quorum-policy=ignore keeps resources running without quorum, but does not start "
            "any. Only a two-node cluster with unsafe-two-node=true starts resources without "
            "quorum",
        )
    elif options.unsafe_two_node and not ignores:
        text = "unsafe-two-node=true has no effect without no-quorum-policy=ignore"
        yield Finding.warning("option-no-effect", "cluster", text)
