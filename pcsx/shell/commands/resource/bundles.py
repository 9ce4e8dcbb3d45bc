"""`resource bundle create`, `reset` and `update`."""

from collections.abc import Sequence

from pcsx.change.intent import Intent
from pcsx.cib.edit import bundles
from pcsx.shell.core import args
from pcsx.shell.core.args import wrong_words
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup

KEYWORDS = ("container", "network", "port-map", "storage-map", "meta")


def register(level: CommandGroup) -> None:
    """Add this module's subcommands to the command group *level*."""
    bundle = CommandGroup(
        "bundle",
        "Manage bundles, which are containers with resources inside them.",
        intent=Intent.CONFIG,
    )

    parts = (
        "[network NAME=VALUE...] [port-map NAME=VALUE...]... [storage-map NAME=VALUE...]... "
        "[meta NAME=VALUE...]"
    )

    bundle.verb(
        "create",
        usage=f"ID container KIND NAME=VALUE... {parts}",
        options={"disabled": "Create the bundle in the disabled state."},
    )(create)
    bundle.verb(
        "reset",
        usage=f"ID [container NAME=VALUE...] {parts}",
        options={"disabled": "Create the bundle in the disabled state."},
    )(reset)
    bundle.verb(
        "update",
        usage="ID [container NAME=VALUE...] [network NAME=VALUE...] "
        "[port-map (add NAME=VALUE... | delete|remove ID...)]... "
        "[storage-map (add NAME=VALUE... | delete|remove ID...)]... [meta NAME=VALUE...]",
    )(update)

    level.add_command(bundle)


def create(run: Run, words: list[str]) -> None:
    """Create a bundle of containers from one image, optionally with networking and storage.

    \b
    Example:
        pcsx resource bundle create web container podman image=web:1 replicas=2 \\
            network ip-range-start=192.0.2.20 host-netmask=24 port-map port=80
    """
    parts = args.sections(words[1:], KEYWORDS, once=("container", "network", "meta"))
    container = args.flat(parts.get("container"))
    if args.flat(parts[""]):
        raise args.misused(run.usage)
    kind = container.pop(0) if container and "=" not in container[0] else ""
    if not kind:
        raise wrong_words("missing container type, use one of: docker, podman")
    new = _parse_draft(parts, container)
    run.judge(bundles.faults(new, whole=True))
    disabled = run.flag("disabled")
    run.change(lambda base: bundles.create(base, words[0], kind, new, disabled=disabled))


def reset(run: Run, words: list[str]) -> None:
    """Replace all settings of a bundle, but keep the resource inside it.

    \b
    Example:
        pcsx resource bundle reset web container image=web:2
    """
    parts = args.sections(words[1:], KEYWORDS, once=("container", "network", "meta"))
    new = _parse_draft(parts, args.flat(parts.get("container")))
    run.judge(bundles.faults(new, whole=True))
    disabled = run.flag("disabled")
    run.change(lambda base: bundles.reset(base, words[0], new, disabled=disabled))


def _parse_draft(
    parts: dict[str, list[list[str]]], container: Sequence[str]
) -> bundles.BundleDraft:
    return bundles.BundleDraft(
        container=args.pairs(container),
        network=args.pairs(args.flat(parts.get("network"))),
        ports=[args.pairs(words) for words in parts.get("port-map", ())],
        storages=[args.pairs(words) for words in parts.get("storage-map", ())],
        meta=args.pairs(args.flat(parts.get("meta"))),
    )


def update(run: Run, words: list[str]) -> None:
    """Update a bundle. Settings that you omit are kept, and an empty value removes a setting.

    \b
    Example:
        pcsx resource bundle update web container image=web:2 port-map add port=443
    """
    parts = args.sections(words[1:], KEYWORDS, once=("container", "network", "meta"))
    ports, removed_ports = _parse_map_changes(parts.get("port-map", ()))
    storages, removed_storages = _parse_map_changes(parts.get("storage-map", ()))
    new = bundles.BundleDraft(
        container=args.pairs(args.flat(parts.get("container"))),
        network=args.pairs(args.flat(parts.get("network"))),
        ports=ports,
        storages=storages,
        meta=args.pairs(args.flat(parts.get("meta"))),
        ports_gone=removed_ports,
        storages_gone=removed_storages,
    )
    run.judge(bundles.faults(new, whole=False))
    run.change(lambda base: bundles.update(base, words[0], new))


def _parse_map_changes(lists: Sequence[Sequence[str]]) -> tuple[list[dict[str, str]], list[str]]:
    added: list[dict[str, str]] = []
    removed: list[str] = []
    for words in lists:
        if not words or words[0] not in ("add", "delete", "remove"):
            raise wrong_words("missing 'add' or 'delete' after port-map or storage-map")
        if words[0] == "add":
            added.append(args.pairs(words[1:]))
        else:
            removed += words[1:]
    return added, removed
