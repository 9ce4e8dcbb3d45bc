"""Help for the largest command groups ("levels"), with their subcommands sorted by topic."""

from collections.abc import Iterable, Iterator, Mapping
from typing import Final

_RESOURCE: Final = """
Show
  status        Show where resources are running
  config        Show how resources are configured
  relations     Show what a resource depends on
  failcount     Show and reset fail counts
  timing        Show how long operations take
  check         Add, run and remove health checks
Create and change
  create        Create a resource
  update        Change parameters and operations
  delete        Delete a resource and its constraints
  group         Create and change groups
  ungroup       Remove resources from a group
  clone         Run a resource on several nodes
  unclone       Turn a clone back into a single resource
  promotable    Clone a resource and promote some of its instances
  bundle        Run containers, and resources inside them
  meta          Set meta attributes
  op            Add and delete operations
  utilization   Set how much capacity a resource needs
  defaults      Set defaults for all resources
Run and move
  enable        Allow resources to run
  disable       Stop resources and keep them stopped
  restart       Stop a resource and start it again
  move          Move a resource to another node
  ban           Keep a resource off a node
  clear         Remove constraints created by move and ban
  relocate      Move resources to their preferred nodes
  promote       Allow promotion again
  demote        Demote all instances
  manage        Resume managing resources
  unmanage      Do not start, stop or monitor resources
After a failure
  cleanup       Clear failures and try again
  refresh       Clear the operation history and probe again
  debug-start   Run the start action manually; see also debug-stop,
                debug-monitor, debug-promote and debug-demote
  trace         Trace the execution of an agent
  untrace       Stop tracing
  validate      Validate the parameters with the agent
Agents
  list          List agents with their descriptions
  describe      Show the parameters of an agent
"""
_CLUSTER: Final = """
Show
  status        Show the state of the cluster and its nodes
  check         Check for common causes of failures
  info          Show the state of the local daemon
  verify        Check the configuration
Create a cluster
  setup         Create a new cluster
  accept        Accept a setup request using a confirmation code
  token         Create a join token for a new node
  join          Join a cluster using a token
  discover      List machines that are waiting to join a cluster
  import        Import a Pacemaker configuration
  takeover      Take over from a running Pacemaker cluster
Start and stop
  start         Start nodes
  stop          Stop nodes, and move their resources
  restart       Stop and start nodes
  enable        Start nodes at boot
  disable       Do not start nodes at boot
  destroy       Leave the cluster permanently
Nodes, links, keys
  node          Add, remove and rename nodes, or add remote nodes
  link          Add, change and show network links
  authkey       Rotate the cluster key
  nodekey       Rotate the key of a node
  rename        Rename the cluster
After a disaster
  force-new     Restart the cluster after losing most of its nodes
  rejoin        Rejoin a cluster after force-new
Files
  cib           Print or save the configuration as XML
  cib-push      Load the configuration from an XML file
  cib-upgrade   Upgrade the configuration's schema
  edit          Edit the configuration as XML
  config        Show nodes and addresses; edit a corosync.conf
"""
_STONITH: Final = """
Show
  status        Show fence devices and where they are running
  config        Show how fence devices are configured
  history       Show which nodes were fenced
  test          Test all devices without fencing a node
Set up
  create        Create a fence device
  update        Change a fence device
  delete        Delete a fence device
  level         Set the order in which devices are tried
  enable        Allow devices to be used
  disable       Prevent devices from being used
  list          List fence agents with their descriptions
  describe      Show the parameters of a fence agent
Fence
  fence         Fence a node now
  confirm       Confirm that a lost node is powered off
  watchdog      Fence nodes with their own watchdogs, without a BMC
Advanced
  cleanup       Clear failures and try again
  refresh       Clear the operation history and probe again
  failcount     Show and reset the fail counts of devices
  meta          Set meta attributes
  op            Add and delete operations
  defaults      Set defaults for all resources
  verify        Check the devices and nodes in fencing levels
  sbd           Configure SBD (fencing through shared disks)
  update-scsi-devices  Change the disks of a fence device
"""
LEVELS: Final[Mapping[str, str]] = {
    "resource": _RESOURCE,
    "cluster": _CLUSTER,
    "stonith": _STONITH,
}


def listing(level: str, known: Iterable[str]) -> Iterator[str]:
    """Yield the help lines of *level*, then the commands in *known* that the help does not list."""
    text = LEVELS[level]
    listed = {line.split()[0] for line in text.splitlines() if line.startswith("  ")}
    yield from text.strip("\n").splitlines()
    more = sorted(word for word in known if word not in listed and not word.startswith("debug-"))
    if more:
        yield "Also"
        yield f"  {', '.join(more)}"
