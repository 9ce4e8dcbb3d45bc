"""The usage line, description and example of each crm keyword.

Help, completion, the synopsis below the prompt and the man page on the grammar use this table.
`reading.py` has the parser of each keyword, and a test checks that both have the same keywords.
`pcsx.shell.core.usage` parses the usage lines.
"""

from typing import Final

from pcsx.common.lean import dataclass


@dataclass(frozen=True, slots=True)
class Synopsis:
    """The help for one keyword. *older* marks a legacy keyword, which works but is not listed."""

    usage: str
    text: str
    example: str
    older: bool = False


_RULE: Final = "rule [$id=ID] [$role=ROLE] [SCORE:] EXPRESSION..."
_PRIMITIVE: Final = (
    "ID AGENT [description=TEXT] [params] [PARAMETER=VALUE]... [params PARAMETER=VALUE..."
    " | meta META=VALUE... | utilization NAME=NUMBER... | operations [$id=ID] [$id-ref=OWNER]"
    " | op OPERATION [OPTION=VALUE]... [op_params PARAMETER=VALUE...] [op_meta META=VALUE...]]..."
)
_CONTAINER: Final = "[description=TEXT] [meta META=VALUE... | params PARAMETER=VALUE...]..."
_OPTIONS: Final = "[$id=ID | SET:] [rule EXPRESSION...] {}=VALUE..."
_SUBJECT: Final = "ID ROLE..."

DEFINITIONS: Final[dict[str, Synopsis]] = {
    "primitive": Synopsis(
        _PRIMITIVE,
        "Define a resource that an agent starts, stops and monitors.",
        "primitive vip IPaddr2 params ip=192.0.2.9 op monitor interval=10s",
    ),
    "group": Synopsis(
        f"ID RESOURCE... {_CONTAINER}",
        "Define a group of resources that run together and start in order.",
        "group web vip apache",
    ),
    "clone": Synopsis(
        f"ID RESOURCE {_CONTAINER}",
        "Run a resource or group on several nodes. With promotable=true, some instances are "
        "promoted.",
        "clone c-ping ping meta interleave=true",
    ),
    "ms": Synopsis(
        f"ID RESOURCE {_CONTAINER}",
        "Define a clone in which some instances are promoted.",
        "ms db-clone db meta notify=true",
        older=True,
    ),
    "master": Synopsis(
        f"ID RESOURCE {_CONTAINER}",
        "Define a clone in which some instances are promoted.",
        "master db-clone db meta notify=true",
        older=True,
    ),
    "bundle": Synopsis(
        "ID docker|podman|rkt NAME=VALUE..."
        " [network [NAME=VALUE]... [port-mapping NAME=VALUE...]..."
        " | storage [storage-mapping NAME=VALUE...]..."
        " | primitive RESOURCE | meta META=VALUE...]...",
        "Define a bundle of containers, and the resource inside them.",
        "bundle b podman image=web replicas=2 primitive web",
    ),
    "rsc_template": Synopsis(
        _PRIMITIVE,
        "Define a template that primitives can refer to as @ID.",
        "rsc_template vm VirtualDomain op monitor interval=30s timeout=60s",
    ),
    "monitor": Synopsis(
        "RESOURCE[:ROLE] INTERVAL[:TIMEOUT]",
        "Add a monitor operation to a resource.",
        "monitor vip 10s:20s",
    ),
    "location": Synopsis(
        "ID ({ RESOURCE... } | RESOURCE) [role=ROLE | resource-discovery=WHEN]..."
        f" (SCORE: NODE | {_RULE})",
        "Set a resource's preference for a node, pin it to the node, or ban it from the node.",
        "location l-web web 100: node1",
    ),
    "colocation": Synopsis(
        "ID SCORE: RESOURCE[:ROLE]... [node-attribute=NAME]",
        "Keep the first resource on the same node as the second.",
        "colocation fs-with-db inf: fs db:Promoted",
    ),
    "collocation": Synopsis(
        "ID SCORE: RESOURCE[:ROLE]... [node-attribute=NAME]",
        "Keep the first resource on the same node as the second.",
        "collocation fs-with-db inf: fs db:Promoted",
        older=True,
    ),
    "order": Synopsis(
        "ID [Mandatory:|Optional:|Serialize:|SCORE:] RESOURCE[:ACTION]... [symmetrical=BOOLEAN]",
        "Start resources in the specified order, and stop them in reverse order.",
        "order db-first Mandatory: db:promote fs:start",
    ),
    "rsc_ticket": Synopsis(
        "ID TICKET: RESOURCE[:ROLE]... [loss-policy=POLICY]",
        "Allow resources to run only while the site holds a ticket.",
        "rsc_ticket t-db ticketA: db loss-policy=fence",
    ),
    "tag": Synopsis(
        "ID RESOURCE...",
        "Tag a set of resources.",
        "tag billing vip db web",
    ),
    "property": Synopsis(
        _OPTIONS.format("PROPERTY"),
        "Set cluster properties.",
        "property maintenance-mode=true",
    ),
    "rsc_defaults": Synopsis(
        _OPTIONS.format("META"),
        "Set default meta attributes for all resources.",
        "rsc_defaults resource-stickiness=100",
    ),
    "op_defaults": Synopsis(
        _OPTIONS.format("OPTION"),
        "Set default options for all operations.",
        "op_defaults timeout=60s",
    ),
    "fencing_topology": Synopsis(
        "[NODE: | attr:NAME=VALUE | pattern:REGEX] DEVICES...",
        "Set the order in which fence devices are tried. Separate the devices within a level with "
        "commas.",
        "fencing_topology node1: ipmi1 pdu1,pdu2",
    ),
    "node": Synopsis(
        "NODE[:KIND] [description=TEXT]"
        " [attributes ATTRIBUTE=VALUE... | utilization NAME=NUMBER... | ATTRIBUTE=VALUE]...",
        "Set a node's attributes and capacities.",
        "node node1 attributes site=berlin utilization memory=64",
    ),
    "role": Synopsis(
        "ID (read|write|deny SELECTOR... [attribute:NAME])...",
        "Define a role, which specifies what its users can read and change.",
        'role watcher read xpath:"/cib"',
    ),
    "acl_target": Synopsis(
        _SUBJECT,
        "Assign roles to a user.",
        "acl_target alice watcher",
    ),
    "acl_group": Synopsis(
        _SUBJECT,
        "Assign roles to a group of users.",
        "acl_group operators watcher",
    ),
    "user": Synopsis(
        "ID [role:ROLE... | read|write|deny SELECTOR]...",
        "Assign roles to a user (legacy syntax).",
        "user alice role:watcher",
        older=True,
    ),
    "alert": Synopsis(
        "ID PATH [attributes NAME=VALUE... | meta META=VALUE..."
        " | select nodes|fencing|resources|attributes... | to [{] RECIPIENT [}]]...",
        "Run a program when something happens in the cluster.",
        "alert mail /usr/local/bin/mail.sh to admin@example.org",
    ),
    "xml": Synopsis(
        "ELEMENT...",
        "Add an element as raw XML, for anything that crm syntax cannot express.",
        'xml <primitive id="p" class="ocf" provider="pacemaker" type="Dummy"/>',
    ),
}
"""The keywords in the order of the manual."""
