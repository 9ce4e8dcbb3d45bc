"""Compare two CIBs, JSON documents or texts by meaning: without generated ids and idle order."""

import json
import re
import xml.etree.ElementTree as ET
from collections import Counter

GENERATED_IDS = {
    "nvpair",
    "op",
    "operations",
    "instance_attributes",
    "meta_attributes",
    "utilization",
    "rule",
    "expression",
    "date_expression",
    "date_spec",
    "duration",
    "rsc_expression",
    "op_expression",
    "cluster_property_set",
    "resource_set",
    "acl_permission",
    "fencing-level",
    "port-mapping",
    "storage-mapping",
    "transient_attributes",
}
IGNORED_IF_EMPTY = {
    "operations",
    "instance_attributes",
    "meta_attributes",
    "utilization",
    "cluster_property_set",
    "rsc_defaults",
    "op_defaults",
    "tags",
    "acls",
    "alerts",
    "fencing-topology",
    "status",
    "tickets",
    "transient_attributes",
    "crm_config",
    "nodes",
    "resources",
    "constraints",
}
ORDERED_WITHIN = {
    "primitive": {"group"},
    "resource_ref": {"resource_set"},
    "resource_set": {"rsc_order", "rsc_colocation"},
}
VOLATILE_ATTRIBUTES = {
    "crm-debug-origin",
    "last-granted",
    "last-rc-change",
    "last-run",
    "transition-key",
    "transition-magic",
    "crm_feature_set",
    "cib-last-written",
    "update-origin",
    "update-client",
    "update-user",
    "epoch",
    "num_updates",
    "validate-with",
    "request",
    "api-version",
    "time",
    "version",
    "default",
}
PROSE = {
    "instruction",
    "content",
    "errors",
    "longdesc",
    "shortdesc",
    "output",
    "last_update",
    "last_change",
}
DEFAULTS = {
    "node-attribute": "#uname",
    "maintenance": "false",
    "granted": "false",
    "boolean-op": "and",
}
ROLES = {
    "master": "Promoted",
    "slave": "Unpromoted",
    "promoted": "Promoted",
    "unpromoted": "Unpromoted",
    "started": "Started",
    "stopped": "Stopped",
}
SECONDS = {"": 1, "s": 1, "sec": 1, "m": 60, "min": 60, "h": 3600, "hr": 3600}
SCORES = {"+INFINITY": "INFINITY", "inf": "INFINITY", "-inf": "-INFINITY"}
RECENT_TIME = re.compile(r"20(2[6-9]|[3-9]\d)-\d\d-\d\d \d\d:\d\d:\d\d")
"""A time that was computed from the present one."""


def parse_xml(text):
    """Return the root element of *text*, or None if it is not XML."""
    try:
        return ET.fromstring(text.strip())
    except ET.ParseError:
        return None


def normalize(name, value):
    """Return the one spelling of the *value* of the option *name*."""
    if name.endswith("role"):
        return ROLES.get(value.lower(), value)
    duration = re.fullmatch(r"(\d+)([a-z]*)", value)
    if name in ("interval", "timeout") and duration and duration[2] in SECONDS:
        return f"{int(duration[1]) * SECONDS[duration[2]]}s"
    if name in ("start", "end") and RECENT_TIME.match(value):
        return ""
    return SCORES.get(value, value)


def describe(element, *, has_id):
    """Return the key of *element* among its siblings, and its other attributes as text."""
    attributes = {
        name: value
        for name, value in element.items()
        if name not in VOLATILE_ATTRIBUTES and DEFAULTS.get(name) != value
    }
    if not has_id:
        attributes.pop("id", None)
    if element.tag == "nvpair" and attributes.get("name", "").startswith("last-failure"):
        attributes["value"] = ""
    take = attributes.get if element.tag == "op" else attributes.pop
    key = attributes.pop("id", "") or take("name", "")
    return key, " ".join(
        f"{name}={normalize(key if name == 'value' else name, value)}"
        for name, value in sorted(attributes.items())
    )


def xml_lines(parent, parent_path, *, constraint_ids):
    """Return a line with the path and the attributes of each element below *parent*."""
    lines = []
    positions = Counter()
    for child in (child for child in parent if child.tag not in PROSE):
        has_id = child.tag not in GENERATED_IDS and (constraint_ids or parent.tag != "constraints")
        key, attributes = describe(child, has_id=has_id)
        path = f"{parent_path}/{child.tag}" + (f"[{key}]" if key else "")
        if parent.tag in ORDERED_WITHIN.get(child.tag, ()):
            positions[child.tag] += 1
            if child.tag == "resource_set":
                path += f"#{positions[child.tag]}"
            else:
                attributes += f" place={positions[child.tag]}"
        inner = xml_lines(child, path, constraint_ids=constraint_ids)
        if inner or attributes or child.tag not in IGNORED_IF_EMPTY:
            if attributes or key or not inner or child.tag == "rule":
                lines.append(f"{path} {attributes} {(child.text or '').strip()}".strip())
            lines += inner
    return lines


def json_lines(value, path=""):
    """Return a line with the path and the value of each leaf of *value*."""
    if isinstance(value, dict) and value:
        return [line for key in value for line in json_lines(value[key], f"{path}.{key}")]
    if isinstance(value, list) and value:
        return [line for item in value for line in json_lines(item, f"{path}[]")]
    return [f"{path} {json.dumps(value)}"]


def lines_of(text, *, constraint_ids):
    if (root := parse_xml(text)) is not None:
        document = ET.Element("document")
        document.append(root)
        return [
            line.removeprefix("/cib/configuration")
            for line in xml_lines(document, "", constraint_ids=constraint_ids)
            if line.split(" ")[0] not in ("/cib", "/cib/configuration")
        ]
    try:
        return json_lines(json.loads(text))
    except ValueError:
        return [" ".join(line.split()) for line in text.splitlines() if line.strip()]


def differences(peer, ours, *, constraint_ids=True):
    """Return what only the peer has (-), what only pcsx has (+), and what both have unlike (~)."""
    if peer == ours:
        return []
    left, right = (Counter(lines_of(text, constraint_ids=constraint_ids)) for text in (peer, ours))
    return pair_lines(list((left - right).elements()), list((right - left).elements()))


def pair_lines(removed, added):
    """Return the lines of a difference; two lines with the same path become one."""
    lines = []
    for line in removed:
        path, *words = line.split(" ")
        twins = [other for other in added if other.split(" ")[0] == path]
        if not twins or not path.startswith(("/", ".")):
            lines.append(f"- {line}")
            continue
        twin = max(twins, key=lambda other: len(set(other.split(" ")) & set(words)))
        added.remove(twin)
        twin_words = twin.split(" ")[1:]
        changes = [f"-{word}" for word in words if word not in twin_words]
        changes += [f"+{word}" for word in twin_words if word not in words]
        lines.append(" ".join(["~", path, *changes]))
    return lines + [f"+ {line}" for line in added]
