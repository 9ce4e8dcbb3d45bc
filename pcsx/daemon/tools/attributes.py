"""`crm_attribute`, `attrd_updater`, `crm_failcount` and their like: attributes of nodes."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final

from pcsx.cib import Cib
from pcsx.cib.attributes import (
    DEFAULTS,
    is_unique_instance,
    lasting_attributes,
    properties,
    with_attribute,
    with_property,
    with_remote_node,
)
from pcsx.daemon.executor.attributes import Delay, FlushAttributes, Update, grown
from pcsx.daemon.tools.port import (
    NO_SUCH,
    NO_SUCH_TEXT,
    NodeFacts,
    ToolFacts,
    ToolResult,
    Wrong,
    no_node,
)
from pcsx.daemon.tools.words import Options, parsed
from pcsx.patterns import BadPattern, compiled
from pcsx.values import add_scores, parse_duration_ms, parse_score, score_text

# --- crm_attribute, crm_master --------------------------------------------------------------------

_ATTRIBUTE_OPTIONS: Final = """
    name|attr-name|n= update|attr-value|v= delete|delete-attr|D query|get-value|G quiet|q|Q
    lifetime|l= node|N|U|uname+ type|t= set-name|s= utilization|z promotion|p? default|d= id|i=
    resource|r= force|f verbose|V wait|W inhibit-policy-engine|! pattern|P= output-as=
"""


def crm_attribute(words: tuple[str, ...], env: Mapping[str, str], facts: ToolFacts) -> ToolResult:
    """Handle one call."""
    options, left = parsed(words, _ATTRIBUTE_OPTIONS)
    if left:
        raise Wrong(f"unexpected argument '{left[0]}'")
    return _attribute(options, env, facts, "reboot")


def crm_master(words: tuple[str, ...], env: Mapping[str, str], facts: ToolFacts) -> ToolResult:
    """Handle one call."""
    options, _ = parsed(words, _ATTRIBUTE_OPTIONS)
    options.setdefault("promotion", options.get("resource", ""))
    return _attribute(options, env, facts, "forever")


def _attribute(
    options: Options, env: Mapping[str, str], facts: ToolFacts, lifetime: str
) -> ToolResult:
    name = options.get("name", "")
    if "promotion" in options:
        resource = options["promotion"] or env.get("OCF_RESOURCE_INSTANCE", "")
        if not resource:
            raise Wrong("missing option --resource, and OCF_RESOURCE_INSTANCE is not set")
        name = promotion_name(resource, facts.cib)
        options.setdefault("lifetime", lifetime)
    scope = _scope(options)
    node = facts.node(options.get("node") or env.get("PCSX_NODE") or facts.me)
    if not name:
        return _several(options, scope, node, facts)
    if scope in ("crm_config", *DEFAULTS):
        return _property(options, name, facts, scope)
    if node is None:
        return _no_such(options, name, scope)
    if scope == "status":
        return _transient(options, name, node)
    return _lasting(options, name, node, facts)


def _several(options: Options, scope: str, node: NodeFacts | None, facts: ToolFacts) -> ToolResult:
    """Read or change all attributes whose names match the pattern."""
    writes = "update" in options or "delete" in options
    if "pattern" not in options and (writes or "query" not in options):
        raise Wrong("missing option --name")
    if writes and scope != "status":
        raise Wrong("--pattern changes only what lasts until a reboot: --lifetime=reboot")
    if scope in ("crm_config", *DEFAULTS):
        values: Mapping[str, str] = properties(facts.cib, options.get("set-name", ""), scope)
    elif node is None:
        values = {}
    elif scope == "status":
        values = node.attributes
    else:
        kind = "utilization" if "utilization" in options else "instance_attributes"
        values = lasting_attributes(facts.cib, node.name, kind, block=options.get("set-name", ""))
    names = _fitting(options.get("pattern", ""), values)
    if writes and node is not None:
        done = [_transient(options, name, node) for name in names]
        return ToolResult(transient=tuple(event for each in done for event in each.transient))
    if not names:
        return _no_such(options, "", scope)
    return ToolResult(stdout="".join(_shown(options, n, scope, values[n]).stdout for n in names))


def has_pattern(tool: str, words: tuple[str, ...]) -> bool:
    """Return whether this call of *tool* matches names against its caller's pattern."""
    if tool not in ("crm_attribute", "crm_master", "attrd_updater"):
        return False
    table = _UPDATER_OPTIONS if tool == "attrd_updater" else _ATTRIBUTE_OPTIONS
    return "pattern" in parsed(words, table)[0]


def _fitting(pattern: str, names: Iterable[str]) -> list[str]:
    """Return the *names* that match *pattern*, sorted."""
    try:
        wanted = compiled(pattern)
        return sorted(name for name in names if wanted.search(name) is not None)
    except BadPattern as error:
        raise Wrong(f"'{pattern}' is not a pattern: {error}") from None


def promotion_name(resource: str, cib: Cib) -> str:
    """Return the attribute that holds the promotion score of *resource*.

    An instance has a score of its own only if the clone's instances are distinguishable.
    """
    base, colon, number = resource.rpartition(":")
    if not colon or not number.isdigit():
        return f"master-{resource}"
    return f"master-{resource if is_unique_instance(cib, base) else base}"


def _scope(options: Options) -> str:
    kind = options.get("type", "")
    if kind in ("crm_config", "status", "nodes", *DEFAULTS):
        return kind
    if kind:
        raise Wrong(f"unknown type '{kind}'")
    if "utilization" in options:
        return "nodes"
    lifetime = options.get("lifetime")
    if lifetime is None:
        return "nodes" if "node" in options else "crm_config"
    return "status" if lifetime == "reboot" else "nodes"


def _shown(options: Options, name: str, scope: str, value: str | None) -> ToolResult:
    if value is None:
        value = options.get("default")
    if value is None:
        return _no_such(options, name, scope)
    if "quiet" in options:
        return ToolResult(stdout=f"{value}\n")
    return ToolResult(stdout=f"scope={scope}  name={name} value={value}\n")


def _no_such(options: Options, name: str, scope: str) -> ToolResult:
    if "default" in options and "update" not in options:
        return _shown(options, name, scope, options["default"])
    return ToolResult(
        NO_SUCH, stderr=f"crm_attribute: Error performing operation: {NO_SUCH_TEXT}\n"
    )


def _transient(options: Options, name: str, node: NodeFacts) -> ToolResult:
    kept = node.kept(name, block=options.get("set-name", ""))
    if "update" in options:
        value = grown(options["update"], node.attributes.get(name, ""))
        return ToolResult(transient=(Update(node.id, kept, value, 0),))
    if "delete" in options:
        return ToolResult(transient=(Update(node.id, kept, None, 0),))
    return _shown(options, name, "status", node.attributes.get(name))


def _lasting(options: Options, name: str, node: NodeFacts, facts: ToolFacts) -> ToolResult:
    kind = "utilization" if "utilization" in options else "instance_attributes"
    block = options.get("set-name", "")
    present = lasting_attributes(facts.cib, node.name, kind, block=block)
    if "update" in options:
        value = grown(options["update"], present.get(name, ""))
        if present.get(name) == value:
            return ToolResult(cib=facts.cib)
        cib = with_remote_node(facts.cib, node.name) if node in facts.remotes else facts.cib
        return ToolResult(cib=with_attribute(cib, node.name, name, value, kind, block=block))
    if "delete" in options:
        if name not in present:
            return ToolResult(cib=facts.cib)
        return ToolResult(cib=with_attribute(facts.cib, node.name, name, None, kind, block=block))
    return _shown(options, name, "nodes", present.get(name))


def _property(options: Options, name: str, facts: ToolFacts, section: str) -> ToolResult:
    block = options.get("set-name", "")
    present = properties(facts.cib, block, section).get(name)
    if "update" in options or "delete" in options:
        value = options.get("update")
        new = with_property(facts.cib, name, value, block, section)
        return ToolResult(cib=facts.cib if present == value else new)
    return _shown(options, name, section, present)


# --- attrd_updater --------------------------------------------------------------------------------

_UPDATER_OPTIONS: Final = """
    name|n= update|U|v= update-both|B= update-delay|Y delete|D query|Q refresh|R delay|d=
    set|s|S= node|N= all|A private|p pattern|P= lifetime|l= wait|W= quiet|q verbose|V
    output-as=
"""


def attrd_updater(words: tuple[str, ...], env: Mapping[str, str], facts: ToolFacts) -> ToolResult:
    """Handle one call."""
    options, _ = parsed(words, _UPDATER_OPTIONS)
    if "refresh" in options:
        return ToolResult(transient=(FlushAttributes(),))
    if "pattern" in options:
        return _for_all(options, env, facts)
    name = options.get("name", "")
    if not name:
        raise Wrong("missing option --name")
    delay_ms = None
    if "delay" in options:
        delay_ms = parse_duration_ms(options["delay"] or "0")
        if delay_ms is None:
            raise Wrong(f"'{options['delay']}' is not a time")
    if "query" in options:
        return _queried(options, name, env, facts)
    node = facts.node(options.get("node") or env.get("PCSX_NODE") or facts.me)
    if node is None:
        return no_node(options.get("node", ""))
    kept = node.kept(name, private="private" in options, block=options.get("set", ""))
    if "update-delay" in options:
        return ToolResult(transient=(Delay(kept, delay_ms or 0),))
    if "delete" in options:
        return ToolResult(transient=(Update(node.id, kept, None),))
    if "update-both" in options:
        value, both_ms = options["update-both"], delay_ms or 0
        return ToolResult(transient=(Update(node.id, kept, _grown(value, node, name), both_ms),))
    if "update" not in options:
        raise Wrong("missing option: --update, --delete or --query")
    return ToolResult(
        transient=(Update(node.id, kept, _grown(options["update"], node, name), delay_ms),)
    )


def _for_all(options: Options, env: Mapping[str, str], facts: ToolFacts) -> ToolResult:
    """Carry out the call for each attribute of the node whose name matches the pattern."""
    if not {"update", "update-both", "delete"} & options.keys():
        raise Wrong("--pattern goes with --update, --update-both and --delete")
    node = facts.node(options.get("node") or env.get("PCSX_NODE") or facts.me)
    names = _fitting(options["pattern"], node.attributes if node is not None else ())
    left = [f"--{word}={value}" for word, value in options.items() if word in _EACH]
    left += [f"--{word}" for word in ("delete", "private") if word in options]
    done = [attrd_updater((*left, f"--name={name}"), env, facts) for name in names]
    return ToolResult(transient=tuple(event for each in done for event in each.transient))


_EACH: Final = ("update", "update-both", "delay", "node")


def _grown(text: str, node: NodeFacts, name: str) -> str:
    return grown(text, node.attributes.get(name, ""))


def _queried(options: Options, name: str, env: Mapping[str, str], facts: ToolFacts) -> ToolResult:
    nodes = (*facts.nodes, *facts.remotes)
    if "all" not in options:
        wanted = options.get("node") or env.get("PCSX_NODE") or facts.me
        nodes = tuple(node for node in nodes if node.name == wanted)
    lines = [
        f'name="{name}" host="{node.name}" value="{node.attributes[name]}"\n'
        for node in nodes
        if name in node.attributes
    ]
    if not lines and any(name in node.attributes for node in (*facts.nodes, *facts.remotes)):
        # The attribute is known, but this node has no value: that is not an error.
        lines = [f'name="{name}" host="{node.name}" value=""\n' for node in nodes]
    if not lines:
        return ToolResult(
            NO_SUCH,
            stderr=f"attrd_updater: Could not query value of {name}: attribute does not exist\n",
        )
    return ToolResult(stdout="".join(lines))


# --- crm_failcount --------------------------------------------------------------------------------


def crm_failcount(words: tuple[str, ...], env: Mapping[str, str], facts: ToolFacts) -> ToolResult:
    """Handle one call."""
    options, _ = parsed(
        words,
        """resource|r+ node|N|U+ query|G delete|D operation|n= interval|I= quiet|q verbose|V|Q""",
    )
    resource = options.get("resource") or env.get("OCF_RESOURCE_INSTANCE", "")
    if not resource:
        raise Wrong("missing option --resource")
    name = options.get("node") or env.get("PCSX_NODE") or facts.me
    node = facts.node(name)
    if node is None:
        return no_node(name)
    ends = f"#{options['operation']}_" if "operation" in options else "#"
    if "interval" in options:
        ends += str(parse_duration_ms(options["interval"]) or 0)
    counts = [
        attribute
        for attribute in sorted(node.attributes)
        if attribute.startswith(f"fail-count-{resource}{ends}")
    ]
    if "delete" in options:
        gone = [*counts, *(each.replace("fail-count-", "last-failure-", 1) for each in counts)]
        return ToolResult(transient=tuple(Update(node.id, each, None, 0) for each in gone))
    total = 0
    for each in counts:
        total = add_scores(total, parse_score(node.attributes[each]) or 0)
    if "quiet" in options:
        return ToolResult(stdout=f"{score_text(total)}\n")
    shown = f"scope=status  name=fail-count-{resource} value={score_text(total)}\n"
    return ToolResult(stdout=shown)
