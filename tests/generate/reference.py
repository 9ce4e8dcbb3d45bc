"""The manual's reference pages in Markdown, from the same sources as the man pages."""

import inspect
import re
import textwrap
from collections.abc import Iterable, Iterator

import click

from pcsx.daemon.settings import Settings
from pcsx.shell.core.tree import Path, Tree, options_of
from pcsx.shell.core.words import GLOBAL
from tests.generate.manual import OPTION_TABLES, describe_options

NODE_SETTINGS = {
    "name": "The node's name. The default is the host name up to the first dot.",
    "address": "The address on which the daemon listens while it is waiting to join a cluster. "
    "By default, it listens on all addresses.",
    "port": "The port on which the daemon listens while it is waiting to join a cluster. The other "
    "nodes must be able to reach this port over TCP and UDP.",
    "bootstrap_key": "The file containing the pre-shared key (32 random bytes, identical on all "
    "nodes) that `pcsx cluster setup` uses to authenticate the nodes. Without a key, setup "
    "displays a code that you verify on each node with `pcsx cluster accept`.",
    "discovery": "Whether to advertise this node over mDNS until it joins a cluster.",
    "group": "Members of this group can run pcsx without root privileges. They have full control "
    "of the cluster unless ACLs are enabled (see `man pcsx-acl`).",
    "watchdog": "A hardware watchdog device, such as `/dev/watchdog`, that resets this machine if "
    "the daemon hangs. By default, no watchdog is used.",
    "watchdog_timeout": "The watchdog timeout, in seconds. By default, the quorum option of that "
    "name applies.",
    "panic_file": "The file in which the daemon stores the messages that `pcsx panic` sends from "
    "the crash kernel, such as `/var/lib/pcsx/panic`. By default, no messages are stored.",
    "agents_root": "The directory in which OCF agents are installed.",
    "ready_dir": "The directory for custom readiness checks. Name each program after the ID of the "
    "resource that it checks.",
}
"""The settings in contrib/pcsx.toml. That file is a conffile: if even a comment in it changes,
dpkg interrupts the upgrade with a prompt on every node where the file has been edited."""
NOTICE = "<!-- Generated from the source by `make generated`. Do not edit. -->"


def reference_pages(root: click.Group) -> Iterator[tuple[str, str]]:
    """Yield the file name and text of each page."""
    for name, blocks in (("commands.md", _commands(Tree(root))), ("options.md", _options())):
        yield name, "\n\n".join([NOTICE, *filter(None, blocks)]) + "\n"


def _escape(text: str) -> str:
    """Escape Markdown syntax in *text*, except inside its code spans."""
    parts = re.split(r"(`[^`]*`)", " ".join(text.split()))
    parts[::2] = [re.sub(r"([\\*\[\]])", r"\\\1", part).replace("<", "&lt;") for part in parts[::2]]
    return "".join(parts)


def _definitions(terms: Iterable[tuple[str, str]]) -> str:
    return "\n".join(f"- `{term}`: {_escape(text)}" for term, text in terms)


def _commands(tree: Tree) -> Iterator[str]:
    yield "# Command reference"
    yield "The same information is available from `pcsx COMMAND --help` and the man pages."
    yield "## Global options"
    yield "Every command accepts these options, before, between or after its arguments."
    yield _definitions((option.usage, option.text) for option in GLOBAL)
    for path, command in sorted(tree.walk(), key=lambda entry: entry[0]):
        if path:
            yield from _command(path, command)


def _command(path: Path, command: click.Command) -> Iterator[str]:
    name = f"pcsx {' '.join(path)}"
    yield f"{'##' if len(path) == 1 else '###'} {name}"
    if usage := getattr(command, "usage_text", ""):
        yield f"```text\n{name} {usage}\n```"
    for block in re.split(r"\n\s*\n", inspect.cleandoc(command.help or "")):
        if block.startswith("\b"):
            example = textwrap.dedent(block.removeprefix("\b").strip("\n"))
            yield f"```text\n{example}\n```"
        else:
            yield _escape(block)
    yield _definitions(
        (option + ("=..." if has_value else ""), text)
        for option, text, has_value in options_of(command)
    )


def _options() -> Iterator[str]:
    yield "# Option reference"
    yield "These options are stored in the cluster configuration. Defaults are in brackets."
    for title, table in OPTION_TABLES:
        yield f"## {title}"
        yield "\n".join(
            f"- `{name}` ({_escape(kind + default)}): {_escape(text)}"
            for name, kind, default, text in describe_options(table)
        )
    yield "## Node settings"
    yield (
        "Each node has its own settings in `/etc/pcsx/pcsx.toml`. To change a setting, uncomment "
        "and edit its line, and then restart the daemon. Defaults are in brackets."
    )
    yield "\n".join(_node_setting(name, text) for name, text in NODE_SETTINGS.items())


def _node_setting(name: str, text: str) -> str:
    value = getattr(Settings(), name)
    kind = {str: "string", int: "integer", bool: "boolean"}[type(value)]
    is_unset = kind != "boolean" and not value
    default = "" if is_unset else f" [{str(value).lower() if kind == 'boolean' else value}]"
    return f"- `{name}` ({_escape(kind + default)}): {_escape(text)}"
