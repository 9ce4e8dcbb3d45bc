"""The explanation of every error code: what it means, and what to do about it.

`--json` includes the code of each message, and `pcsx explain CODE` prints its entry from this
table. A test checks that every code in the source has an entry.
"""

from collections.abc import Mapping
from typing import Final

from pcsx.common.problem_kinds import KINDS

_TABLE: Final = """
# Command results
failed: The command failed; the message gives the reason. Exit status 1.
elsewhere: pcsx does not provide this function; the message suggests an alternative. Exit status \
1.
refused: The input has errors, which are listed in the output (under findings in JSON output). \
Exit status 1. Correct them, or use --force if the errors can be overridden.
different: With --idempotent, the object already exists but has different settings. Exit status 3. \
Use --update to change it.
usage: The command line is invalid. Add --help to see the syntax.
conflict: Someone else changed the same part of the configuration after you read it. Exit status \
3. Read the configuration again and repeat your change.
not-authorised: You do not have permission. Exit status 4. Run the command with sudo, or as a \
member of the pcsx group. If access lists are enabled, you also need a role; pcsx acl can USER \
PATH shows what a user can do.
no-cluster: The daemon is not running on this node, or the node is not in a cluster. Exit status \
5. Start the daemon with systemctl start pcsx, create a cluster with pcsx cluster setup, or work \
on a file with -f.
timed-out: The expected state was not reached before the timeout, but the cluster is still working \
toward it. Exit status 6. To see the progress, run pcsx status.
no-quorum: This partition does not have a majority, or has not elected a leader yet. Exit status \
7. pcsx quorum explain shows which nodes are missing.
internal-error: This is a bug in pcsx. Exit status 70. Please report it, and attach the file named \
in the message.
note: An informational message without a specific code.

# Commands and options
unknown-command: The command does not exist. The hint lists similar commands.
unknown-level: The shell does not have this level. Type ls to list the available commands and \
levels.
ambiguous-word: The abbreviation matches several commands. Type more letters.
drbd-fence-deleted: The change deletes a constraint with which DRBD keeps outdated data from being \
promoted. DRBD removes it after the resynchronization.
data-differs: The nodes have different data in a directory that is to be moved onto a volume. \
Choose one with source=. The others keep theirs as DIRECTORY.before-pcsx.
volume-source: A volume would be created from one node's files, although another node has \
different ones. Change its parameter source, or use --force.
volume-in-use: The change would separate a service from its data. To go back to plain directories, \
run pcsx volume release.
volume-kept: A service or its volume was deleted, but the data is kept. The message says where.
volume-outdated: An earlier configuration has a volume that was released since, or that no node \
has a copy of. Its service would get old or no data.
volume-invalid: A volume's parameters are invalid, or conflict with another volume's.
volume-size: The data does not fit on the volume, or the volume on a node. Volumes cannot shrink.
volume-fencing: A volume needs fencing that works. Two nodes also need a witness or a fence device.
mixed-releases: A node still runs a release that does not support this. Upgrade all nodes first.
dry-run: The effect of this command cannot be predicted, so it does not support --dry-run.
deprecated: This form of the command still works, but is deprecated. The message shows the new \
form.
hidden: The text contains asterisks in place of a secret that is not stored in the cluster yet. \
Enter the actual value, or start from a file written by pcsx configure save FILE.
bundled-alert: A pcsx:mail or pcsx:webhook alert has an unknown option or an invalid value. pcsx \
alert create --help lists the options.
json: The text is not valid JSON, or is not in the format that pcsx writes. The message shows the \
location of the error.
empty-text: The input does not contain any definitions, so loading it would delete everything. It \
might be the result of a failed export or template. Use --force to load it anyway.
copy-name: A shadow configuration name can contain only letters, digits, dots, dashes and \
underscores.
left-out: This part was omitted from the output, because it could not be collected or cannot be \
expressed in the requested format.

# booth, SCSI reservations, backups and recipes
booth-line: A line in the booth configuration is not in the form NAME = VALUE.
booth-peers: A booth configuration needs at least two sites, and the total number of sites and \
arbitrators must be odd.
booth-ticket: This ticket cannot be added to booth's configuration, or removed from it.
booth-option: The ticket option is unknown, or its value is invalid. See booth's manual for the \
options.
booth-exists: The file already exists. Use --force to replace it.
needs-corosync: The agent has limited functionality with pcsx, either because the program that it \
manages no longer exists or because it fences only storage. The resource is kept in the \
configuration, and the message describes the limitation.
no-description: Elements of this kind cannot have a description.
not-scsi: The fence device does not use SCSI reservations.
not-there: The disk that you want to remove is not configured for this fence device.
no-disk: A fence device that uses SCSI reservations needs at least one disk.
no-backup: The archive does not contain a configuration.
manual-change: A setting of a service was changed by hand. It stays unless you add --overwrite.
no-such-recipe: The recipe does not exist; pcsx recipe list shows all recipes.
recipe-value: A recipe parameter is missing, unknown or invalid. pcsx recipe show NAME lists the \
parameters.

# Tickets
ticket-name: A ticket name can contain only letters, digits, dots, dashes and underscores.
ticket-attribute: The ticket attribute is unknown, or its value is invalid.
ticket-unused: The ticket was granted or revoked, but no resource depends on it. Add a constraint \
with pcsx constraint ticket.
ticket-elsewhere: If two sites hold the same ticket, the same service can run at both sites. Make \
sure that no other site holds the ticket, then use --force.
ticket-loss: When the ticket is revoked, the resources that depend on it are immediately stopped, \
demoted or frozen, or their nodes are fenced. Put the ticket in standby first, or use --force.
no-such-ticket: The ticket does not exist, and no constraint refers to it.

# Ids and references
id-empty: An id cannot be empty.
id-invalid: An id must begin with a letter or underscore, and can contain only letters, digits, \
dots, dashes and underscores.
id-missing: The element needs an id, so that other elements can refer to it.
id-exists: The id is already used by another element. Choose a different id, or change the \
existing element.
id-taken: The name is already in use, and this command only creates new elements. To change the \
existing element, use load update or edit.
id-twice: Two elements have the same id. Change one of them.
reference-unknown: The configuration refers to an element that does not exist. Define it, or \
correct the name.
unknown: The name was not found in the configuration.
in-use: Another element still refers to this one. Remove that reference first.
no-attribute: The attribute is not set on this element.
not-together: The element has two mutually exclusive parts. Remove one of them.
no-such-id: There is no element with this id.
none: There are no objects of this kind.
wrong-section: The element is in the wrong section.
no-such-section: The configuration does not have a section with this name.
also-changed: Another element was changed too, so that the configuration stays consistent.
added: The element was added to the configuration.
removed: The element was removed from the configuration.
prunes-others: pcsx apply --prune would also delete an object that the file did not create, such \
as a constraint on a pruned resource. Delete that object first, or use --force.
valid: The configuration has no errors.

# The configuration as XML
cib-not-xml: The text is not well-formed XML. The message gives the line and column.
cib-not-a-cib: The XML is not a cluster configuration. Its root element must be cib.
cib-doctype: Document type declarations and entities are not allowed, because they could be used \
to read files or could expand without limit. Use literal values.
cib-too-large: The configuration exceeds the size limit.
cib-text: The XML contains text where only elements are allowed.
cib-bad-character: A value contains a character that XML does not allow.
schema: The configuration contains an element or attribute that the schema does not allow. To list \
all schema violations, run pcsx cluster verify.
import-fault: The configuration being imported contains an error. Use --force to import it anyway.
patch-garbled: The patch cannot be read. It is incomplete, or was not created by pcsx.
committed-garbled: A replicated log entry cannot be read, so the affected node stops.
proposal-garbled: A proposed change cannot be read.
change-garbled: A recorded change cannot be read.
snapshot-garbled: A snapshot from another node cannot be read.
diverged: This node's configuration differs from that of the other nodes, and will be replaced \
with their copy.

# The configuration language
syntax: The line has a syntax error at the position shown in the message. pcsx configure help WORD \
shows the syntax.
member-kind: The container cannot hold a resource of this kind. Groups and bundles contain \
primitives, and a clone contains a primitive or a group.
member-taken: The resource is already in another container. Remove it from that container first.
member-twice: A resource is listed twice.
taken: The resource is already in another container.
no-resource: The resource does not exist.
no-group: This is not a group.
rename: This command can rename only elements that have an id. It cannot rename nodes.

# Resources
agent-ambiguous: Several agents have this name. Specify the class and provider, as in \
ocf:heartbeat:NAME.
agent-class: The agent class is not supported. Use ocf, systemd, lsb, service or stonith.
agent-metadata: The agent's metadata cannot be read. The agent might be broken, or might print \
other output before the metadata.
agent-missing: The resource has neither an agent nor a template.
agent-name: This is not a valid agent name. Use CLASS:TYPE or ocf:PROVIDER:TYPE.
agent-not-installed: The agent is missing on some nodes. Install its package on those nodes, or \
ban the resource from them.
agent-provider: OCF agents require a provider, and agents of other classes must not have one.
agent-unknown: The agent is not installed on this node, so its parameters and operations cannot be \
checked.
edit-kept: The edited text has errors and was saved to a file. Correct that file, then load it.
utilization-value: The value is not an integer, and is treated as 0.
merged: Other users committed changes while you were editing. Your working copy now contains both \
their changes and yours.
named-like-node: A resource has the same name as a node, which makes messages ambiguous. Rename \
it.
meta-unknown: The meta attribute has no effect, and looks like a misspelling of a known one.
parameter-missing: The agent requires this parameter. pcsx resource describe AGENT lists all \
parameters.
parameter-unknown: The agent does not accept this parameter. pcsx resource describe AGENT lists \
all parameters.
parameter-value: The value is not of the type that the agent requires.
parameter-empty: The parameter has no value. Remove it, or set a value.
parameter-not-unique: The value must be unique, but another resource already uses it.
value-too-long: A single value is limited to 120 KiB, and the options of a resource are limited to \
1 MiB in total, because agents receive them as environment variables. Store the text in a file, \
and configure the path to that file instead.
change-too-large: The change is too large to replicate. Make several smaller changes.
value-shared: Two resources have the same value for a parameter that their agent requires to be \
unique.
config-not-copied: pcsx resource copy-config has left a file as it is. It replaces a newer version \
only with --from or --force, and copies nothing that belongs to a machine.
duplicate-despite-fencing: A resource with requires=nothing does not wait for fencing. It also \
starts on a node that is cut off, even one that has just been fenced and has booted again.
duplicate-harmful: requires=nothing declares that a second copy of a resource is harmless. That is \
never true of storage, databases and virtual machines.
duplicate-ineffective: A resource fails over without quorum only if it and everything that it \
depends on have requires=nothing. Defaults and rules do not count, and bundles always need quorum.
switch-shared: Fence devices for different nodes have the same address, so fencing one node would \
also power off the others. Give each node its own address or plug.
timeout-short: The operation's timeout is shorter than the agent recommends, so a slow operation \
could be treated as a failure.
operation-name: The agent does not support this operation.
operation-option: The operation option is unknown.
operation-value: The value is invalid for this operation option.
operation-twice: Two operations have the same name and interval; the second would never run.
operation-alike: The resource already has this operation. Use --force to add another one with a \
different interval or role.
operation-exclusive: Two of the options are mutually exclusive.
check-invalid: The health check is invalid, or this resource does not support health checks. pcsx \
resource check add --help lists the checks and their options.
check-exists: The resource already has this health check. Use --idempotent --update to change its \
options.
check-fails: The new health check is currently failing. To try it again, run `pcsx resource check \
run ID`.
check-too-strict: A virtual machine would fail this health check while it is rebooting. Add the \
check again with --idempotent --update and a higher value for interval or misses.
check-untried: The new health check could not be run on a node, for example because that node is \
not responding.
no-such-check: The resource does not have this health check. `pcsx resource check list` shows all \
health checks.
no-such-operation: The resource does not have this operation.
not-by-person: The change that you want to undo or redo was made by an agent or by the cluster. \
Restoring an old value can mislead the agent, for example about which replica has the latest data. \
Use --force to proceed anyway.
not-safe: The change would affect other resources, which --safe does not allow. The message lists \
the effects.
no-monitor: The resource does not have an enabled monitor operation, so the cluster will not \
detect its failures.
no-such-resource: The resource does not exist. pcsx resource config lists all resources.
not-a-primitive: This command needs a primitive, not a group, clone or bundle.
not-promotable: A resource can be promoted only if it is in a promotable clone, and its agent \
supports promote and demote.
remote-by-create: This command would only partly create a remote or guest node. Use pcsx cluster \
node add-remote or add-guest.
remote-clone: The resource that defines a remote or guest node cannot be cloned.
resource-inside: The resource is in a clone or bundle, and cannot be moved separately.
agent-refuses: The agent rejected the parameters; the message gives its reason.
runs-elsewhere: The resource is running on another node. Starting a second instance can corrupt \
its data.
already-a-clone: The resource is already a clone.
already-cloned: The resource, or its container, is already cloned.
clone-child: A clone must contain exactly one primitive or group.
clone-of-many: You cannot remove all members from a cloned group, because a clone cannot contain \
several separate resources. Run pcsx resource unclone first.
not-a-clone: The resource is not cloned.
stonith-clone: A fence device cannot be cloned. Every node can already use it.
group-empty: A group needs at least one member.
group-member: A group can contain only primitives.
group-member-twice: A resource is listed twice.
group-beside-itself: A resource cannot be placed before or after itself.
group-referenced: Removing the last member would delete the group, but constraints still refer to \
the group. Delete them first, or use --force.
in-group: The resource is already in a group.
not-in-group: The resource is not in this group.
not-a-group: This is not a group.
no-such-group: The group does not exist.
bundle-engine: A bundle needs exactly one container engine, podman or docker.
bundle-exclusive: Two of the options are mutually exclusive.
bundle-full: A bundle can contain only one resource, and this bundle already has one.
bundle-image: A bundle needs a container image.
bundle-kind: The container engine of the bundle is not supported.
bundle-option: The option is not valid in this part of a bundle.
bundle-port: A port map requires either the port option or the range option, with valid port \
numbers.
bundle-storage: A storage map requires target-dir, and either source-dir or source-dir-root.
bundle-unreachable: The cluster cannot connect to the bundle's containers. Set ip-range-start or \
control-port.
bundle-value: The value is invalid for this bundle option.
not-a-bundle: This is not a bundle.
no-such-mapping: The bundle does not have a port map or storage map with this id.
ban-constraint: A constraint keeps the resource off the node until you remove it with pcsx \
resource clear.
move-constraint: A temporary constraint was added to move the resource. It is removed after the \
move.
rolled-back: The services that a change affects were not healthy in time, so the change was \
undone, and they are running again.
rollback-incomplete: The services that a change affects were not healthy in time, and the change \
could not be undone, or a service is still down. Run pcsx status.
no-diary: A node's operation history could not be read; the message gives the reason.

# Constraints and rules
constraint-duplicate: An identical constraint already exists. Use --force to add a duplicate.
constraint-dropped: When a group or clone is deleted, its constraints are deleted too, even if its \
members are kept. Recreate the constraints for the members.
nfs-export: An exportfs resource lists several networks, shares its fsid with another directory, \
or is not on the disk that moves with its server.
group-split: The members of a group run on the same node, so a colocation cannot keep them apart.
constraint-incomplete: One of the constraint's two resources is missing.
constraint-kind: The kind of an order constraint must be Mandatory, Optional or Serialize.
constraint-option: The constraint option is unknown.
constraint-value: The value is invalid for this option.
colocation-self: A resource is colocated with itself.
order-self: A resource is configured to start or stop after itself.
against-group: An order constraint contradicts the order of a group's members, so they wait for \
each other and cannot be stopped. Delete the constraint, or reorder the group.
same-group: The members of a group start in the order in which they are listed, so you cannot add \
an order constraint between them. Reorder the group instead.
never-promoted: The constraint refers to the promoted role, which this resource does not have. \
Specify the promotable clone, or remove the role.
state-kept: The file or text contains running state, such as an agent's record of the primary. \
Replacing the configuration never changes running state, so the current value was kept.
state-adopted: The cluster had no records of a replicated service, so those in the file were used. \
They may be out of date. PostgreSQL waits for all its servers before it relies on them.
members-changed: Editing the configuration cannot add, delete or rename cluster members. Nodes \
join with pcsx cluster join, and leave with pcsx cluster node remove.
order-loop: The order constraints form a loop, so their actions wait for each other and never run. \
The loop can include the reverse direction of a symmetrical constraint, or the order within a \
group. Change or delete one of the constraints.
cannot-plan: The scheduler crashed or hung while testing this change, so the change was refused. \
This is a bug in pcsx; see the DC's journal for details.
rule-loop: A rule refers to itself through id-ref. Remove the reference.
inside-a-clone: The resource is in a clone or bundle. Set the constraint on the clone or bundle, \
or use --force.
location-nowhere: The constraint has neither a node nor a rule.
node-unknown: There is no node with this name yet.
no-such-constraint: There is no constraint with this id.
no-such-rule: There is no rule with this id.
pattern: The regular expression is invalid.
role: The role is invalid. Use Started, Stopped, Promoted or Unpromoted.
role-unknown: The role is invalid. Use Started, Stopped, Promoted or Unpromoted.
rule-empty: A rule needs an expression.
rule-syntax: The rule has a syntax error at the position shown in the message.
score: A score must be an integer, INFINITY or -INFINITY.
score-invalid: A score must be an integer, INFINITY or -INFINITY.
score-missing: The constraint has a node but no score.
set-empty: A set needs at least one member.
set-option: The set option is unknown, or its value is invalid.
subject-kind: Write a resource as ID or resource%ID, and a pattern as regexp%PATTERN.
ticket-missing: The constraint does not specify a ticket.

# Options, defaults, nodes
option-rule: This property cannot have a rule, because all nodes must agree on its value even if \
their clocks differ. If you use --force, the rule is stored but not evaluated, and its value is \
used only if it is the safer one.
option-no-effect: pcsx accepts this option for compatibility with Pacemaker, but ignores it.
option-overridden: The option is overridden by a different value, which is set either in an option \
set with higher precedence or under the option's newer name. To remove the duplicates, set the \
option with pcsx property set.
option-too-long: Timers are limited to 49.7 days. Operation timeouts and start delays are limited \
to 24.9 days. A longer duration is stored, but is capped at the limit when it is used.
option-twice: An option is set twice in the same set; only one of the values is used.
option-unknown: pcsx does not know this option. Check its spelling.
option-value: The value is invalid for this option.
property-unknown: The cluster property does not exist. pcsx property describe lists all \
properties.
property-value: The value is invalid for this property.
property-internal: This property is managed by the cluster itself.
property-not-set: The property already has its default value.
property-watchdog: The stonith-watchdog-timeout property must be 0 unless a watchdog is used for \
fencing.
defaults-overridden: Defaults apply only to resources that do not set their own value.
still-in-maintenance: Another node, a resource or the whole cluster is still in maintenance mode, \
because it has a separate maintenance setting. Turn that setting off too.
ends-maintenance: The file ends a maintenance, so the cluster starts services that were stopped \
by hand. Use --dry-run to see this beforehand.
outdated-check: A health check still uses a port or an address that the change takes from its \
service. Delete it with pcsx resource check delete, and add a new one.
no-such-set: There is no set of defaults with this id.
several-sets: There are several sets of defaults. Specify one by its id.
no-such-node: The cluster does not have a node with this name.
node-name: This is not a valid node name.
node-twice: Two nodes or machines have the same id or name. Rename one, or remove it.

# Tags, access lists, alerts
in-tag: The element is already in the tag.
not-in-tag: The element is not in the tag.
no-such-tag: The tag does not exist.
tag-beside-itself: An element cannot be placed before or after itself.
tag-both: An element cannot be added and removed at the same time.
tag-empty: A tag needs at least one member.
tag-of-tag: A tag cannot contain a tag.
tag-referenced: Constraints refer to the tag. Delete them first.
tag-twice: An element is listed twice.
no-such-role: There is no ACL role with this name.
no-such-user: There is no ACL user or group with this name.
no-such-permission: There is no permission with this id.
role-assigned: The user or group already has the role.
no-such-alert: There is no alert with this id.
no-such-recipient: There is no recipient with this id.
recipient-exists: The alert already has this recipient. Use --force to add it again.

# Fencing
fencing-missing: Fencing is enabled but there is no fence device, so the resources of a lost node \
cannot be recovered. Create a device with pcsx stonith create. If you disable fencing \
(stonith-enabled=false), resources can run on two nodes at once and corrupt their data.
locks-need-fencing: The lock manager starts only if fencing is enabled (stonith-enabled), because \
it must not release a lost node's locks until that node is fenced.
fence-host: A fence device lists a host that is not a cluster node. Compare pcmk_host_list and \
pcmk_host_map with the names in pcsx status.
hazard: The setting is valid, but it would prevent fencing from working, cause a node to be \
fenced, or stop a service. The cause is usually a typo.
fence-action: The fence action must be reboot or off. If the device uses other names for them, set \
pcmk_reboot_action and pcmk_off_action.
level-exists: The level already has these devices.
level-index: A fencing level must be a number from 1 to 9.
no-such-device: The fence device does not exist.
no-such-level: The fencing level does not exist.
target-kind: The target of a fencing level must be a node name, regexp%PATTERN or \
attrib%NAME=VALUE.
is-up: The node is still responding, so you cannot confirm that it is powered off. Fence it, or \
use --force.
cannot-fence: No device can fence this node.
not-answered-for: The lost node has not been confirmed as powered off, so any services that are \
still running on it would be started a second time. Make sure that the node is powered off, and \
then list it in the command.
not-asked: The fence devices could not be tested from one of the nodes; the message gives the \
reason.
slow: The device took more than half of its timeout to respond, so a real fencing operation may \
time out.
watchdog: The machine does not have a watchdog, so only a fence device can stop it if it hangs.
watchdog-missing: A node has no watchdog that could fence it. To see what each node has, run pcsx \
stonith watchdog status.
watchdog-unused: A fence_watchdog device only limits watchdog fencing to some nodes. To turn that \
on, run pcsx stonith watchdog enable.
watchdog-busy: Only one program can use a watchdog, and another one has opened it.
watchdog-needs-witness: When the link between two nodes fails, both lose quorum. A witness gives \
quorum to one of them, so that only the other stops its services.
bootstrap-key-left: The bootstrap key is still on a cluster node. It is needed only to add remote \
or guest nodes.

# Creating the cluster, and its nodes
address: The address is invalid, or other machines cannot reach it.
address-in-use: A virtual IP is the same as the address of a node, a fence device or the witness. \
Or another resource still holds it. Choose an unused address. You can override this with --force, \
but the address will be removed when the resource stops.
address-limit: A node could get more addresses than its cloud provider allows for a server.
address-removed: The change stops a virtual IP that is also a node's own address, which would \
disconnect that node. The hint shows how to delete the resource without stopping it.
address-twice: Two nodes have the same address.
clock: The nodes' clocks are out of sync. A difference of more than 60 s is an error. Synchronize \
the clocks with NTP.
cloned: Two machines have the same machine id, because one is a clone of the other. Generate a new \
id on one of them.
cluster-name: This is not a valid cluster name.
cluster-name-gfs2: GFS2 file systems cannot be mounted in a cluster with this name. Use --force if \
you do not need GFS2.
corosync-crypto: This cipher or hash is not valid in corosync.conf.
corosync-links: The link settings are inconsistent with each other or with the transport.
corosync-nodes: A cluster needs at least one node.
corosync-option: The option is not valid in corosync.conf, or its value is invalid.
corosync-transport: The transport is unknown. Use knet, udp or udpu.
demo-kept: A demo cluster is still running. Stop it with pcsx demo stop.
demo-nodes: The demo supports 3 to 9 nodes.
in-a-cluster: The node is already in a cluster. Remove it from that cluster first, or destroy that \
cluster.
links: The nodes have different numbers of addresses.
loopback: The name resolves to a loopback address such as 127.0.0.1, which other machines cannot \
reach. Correct /etc/hosts, or specify an address.
cannot-start: A node would be unable to start a resource that it might have to take over. Fix the \
cause on that node, and rerun pcsx cluster check.
start-risk: The resource can start on the node, but there is a risk of failure. Either one of its \
files differs between nodes, or its systemd unit is not suitable for a cluster. To disable one of \
these checks, use the pcsx-skip-checks meta attribute.
extra-copy: A service is running or promoted on a node, but the cluster did not start or promote \
it there. Stop it on that node, or let the cluster recover it by running pcsx resource refresh.
not-checked: A node could not run a check, or did not respond. If this is reported as an error, \
the change was refused because it could not be verified. Use --force to apply it anyway.
reserve: A service cannot fail over, or might not be able to, if a single node, a single link or \
the witness fails.
mtu: Large packets are being dropped on this link.
name: This machine's name does not resolve to an address that other machines can reach.
no-nodes: A cluster needs at least one node.
node-address: A node's address is invalid, or is specified twice.
node-unresolved: The node's name cannot be resolved on this machine, so the name was stored as \
given.
not-among-them: This machine is not one of the nodes of the new cluster.
not-found: A node was not found. Its daemon is not running, or a firewall is blocking it.
other-cluster: The node is in another cluster.
other-name: The machine's name differs from the node name that was specified.
port: The port is in use or blocked.
rt: The daemon cannot get real-time priority on this node, so under heavy load the other nodes \
might declare it dead.
cipher-suite: The cipher suite is unknown, or a node cannot use it.
too-many-nodes: The cluster would have too many nodes.
unresolved: The name does not resolve on this machine.
version: The nodes are running different versions of pcsx.

# Quorum and settings
derived: The value is computed from other settings, and cannot be set directly.
expected-votes: The requested number of expected votes does not match the number that would remain \
without the offline nodes.
no-votes: No node would have a vote, so the cluster could never have quorum.
profile: The timing profile is unknown. Use fast, standard, vm or wan.
settings-port: A port setting is not a valid port number.
settings-toml: pcsx.toml cannot be parsed. The message gives the line.
settings-watchdog: The watchdog timeout must be between 2 and 600 seconds.
settings-type: A setting has the wrong type.
settings-unknown: The setting does not exist.

# Votes and takeover
in-this-cluster: The node is already a member of this cluster. Exit status 1, or 0 with \
--idempotent.
quorum-lost: The change would leave too few votes for quorum, and all resources would stop. Use \
--force if that is intended.
needed-by-unmanaged: An unmanaged resource depends on a managed one that would have to stop. Make \
both resources managed, or both unmanaged. With --force, the managed resource is stopped anyway. \
If the cluster cannot stop it, as in a group, both keep running, and a node that you stop may be \
fenced.
left-running: Unmanaged services would be left running on the node, and the node would be fenced \
when the cluster resumes managing them. Take the services out of maintenance first. A removed node \
is not fenced, so its services wait for `pcsx resource confirm-stopped`.
runs-twice: A service may keep running on a node that is being removed, and the cluster does not \
wait for it. Stop the service on that machine, or power the machine off.
stops-unmanaged: Deleting an unmanaged resource stops it, unless stop-orphan-resources is false. \
If the resource is a virtual machine, you must confirm with --force.
remote-not-fenced: The remote node is out of reach and might still be running services. Make sure \
that it is off and run `pcsx stonith confirm NODE`, or use --force to risk running them twice.
node-not-empty: A service on the remote or guest node is unmanaged, is in maintenance or has \
failed to stop. Fix that before you remove the node, or use --force to risk running it twice.
causes-outage: A running service would stop, or lose its primary, although it is meant to keep \
running. Fix the cause and repeat the command, or use --force to accept the outage.
stale-copy: A replica that is not known to be up to date would become the primary. Wait until it \
has caught up. With --force, it is promoted only when no up-to-date copy is running.
drops-slot: A switchover would drop a logical replication slot, because the new primary has no \
copy of it. Its consumer then needs a new snapshot. To accept that, use --force, or, before a \
drill or a rolling update, drop the slot.
stops-service: A running service will stop or lose its primary, because the command or the \
configuration asks for it. With "might", the cause is a fault that could not be confirmed.
interrupts-service: A running service is restarted or moved as a result of the change.
cannot-stop: A resource cannot be restarted while it, or one that depends on it, is unmanaged.
loses-primary: A replicated service has a primary only while it is in a promotable clone.
loses-records: The agent of a replicated service keeps records under the resource's name, such as \
which server has the newest data. Under another name, it could promote a server that is behind.
forgets-running: In maintenance, or if stop-orphan-resources is false, a refresh or cleanup makes \
the cluster forget a deleted resource that is still running. It is an error if a new name would \
start that service a second time.
replaces-disk: The change would start a virtual machine from a different disk image. This can \
happen if you load a definition file or backup that was created before a snapshot. Run `pcsx vm \
show ID` to print the current definition, or use --force if you do want to replace the disk.
held-dependent: A resource that is colocated with the primary is unmanaged and running on another \
node, so the cluster would move the primary to that node. Take the resource out of maintenance \
first.
takeover-failed: A resource has failed in Pacemaker. Clear the failure in Pacemaker before the \
takeover, or use --force to take over the resource in its current state.
fence-device-unusable: A fence device cannot work, because a node is not running an SBD reader, or \
because the agent is not installed or not supported. Start the readers, or replace the device.
quorum-device-lost: A quorum device works only with Corosync. Follow the steps in the message \
to replace it with a witness.
sbd-lost: SBD fencing would stop working, either because its disks are in use or because diskless \
SBD depends on Corosync. Disable SBD first.
keepalived-running: keepalived manages the same virtual IP, so two nodes can have it at once. Stop \
keepalived on all nodes before pcsx starts the resource.
other-manager: Pacemaker or Corosync is running on a node. pcsx manages nothing beside Pacemaker, \
because both would start, stop and fence the same services. Stop one of the two.
pacemaker-lacks: The cluster uses something that only pcsx provides, such as its own agents or \
health checks. Remove or replace it before you go back to Pacemaker.
takeover-action: The next cluster manager would stop, move or start a service. Remove the cause, \
or allow the actions with --accept-actions. --force does not allow them.
takeover-failover: pcsx would not recover from the loss of a node as Pacemaker does. Follow the \
steps in the message, or use --force to accept that.
takeover-service: systemd could not stop or start Pacemaker or Corosync on a node. Fix the unit \
there, and run the command again.
takeover-unit: A systemd unit depends on the cluster manager that is being replaced, so it would \
stop with that manager or start it again. Remove the dependency on every node, and run systemctl \
daemon-reload.
takeover-unreachable: A node could not be reached, so it still has to be converted. Run the \
commands in the message on that node.
takeover-keys: By default, fence_scsi derives a node's key from the node id. pcsx and Corosync use \
different node ids, so the wrong node could be fenced. Set key_value=hash in Pacemaker first.
takeover-locks: The lock manager (DLM) cannot be taken over while it is running, because every \
node that has a GFS2 or OCFS2 file system mounted would have to be reset. Stop these resources, \
run the takeover, and start them again.
takeover-lost: pcsx does not support part of the configuration. Remove that part first, or use \
--force to omit it.
takeover-node: A node is offline, pending or unclean, or only one of the two clusters has it. \
Bring it back online, or remove it.
takeover-place: Pacemaker and pcsx disagree about where a resource is running. Check its agent, \
or use --force to continue.
takeover-remote: Remote nodes, guest nodes and bundles cannot be taken over while they are \
running. Remove the nodes and stop the bundles first.
"""


def _parse_table(table: str) -> Mapping[str, str]:
    lines = (line for line in table.splitlines() if line and not line.startswith("# "))
    return {code: text for code, _, text in (line.partition(": ") for line in lines)}


MEANINGS: Final = _parse_table(_TABLE)
"""The meaning of every code, in full sentences."""


def all_meanings() -> dict[str, str]:
    """Return `MEANINGS`, and the meaning of every code and kind of problem in the status."""
    lines = {code: [meaning] for code, meaning in MEANINGS.items()}
    for kind in KINDS.values():
        line = f"In the status ({kind.name}, {kind.severity}): {kind.meaning}"
        for name in dict.fromkeys((kind.code, kind.name)):
            lines.setdefault(name, []).append(line)
    return {code: "\n  ".join(texts) for code, texts in lines.items()}
