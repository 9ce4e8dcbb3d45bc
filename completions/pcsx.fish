# Completion of pcsx for fish. Made from the command tree: make generated.
function __pcsx_words
    switch "$argv"
        case ''
            printf '%s\n' 'acl	Control who can read and change the configuration.' 'agent	List and describe agents, and validate parameters.' 'alert	Send mail, call webhooks or run scripts on events.' 'apply	Make the configuration match a file.' 'booth	Configure the booth ticket manager.' 'cib	Work on shadow configurations.' 'cluster	Set up, start and stop the cluster; add and remove nodes.' 'compat	Make pcsx available under the names of pcs, crm and Pacemaker\'s tools.' 'completion	Print the completion script for a shell.' 'config	Show, back up, load and compare the configuration.' 'configure	Edit the configuration in crm syntax.' 'constraint	Manage location, order and colocation constraints.' 'corosync	Support programs that were built for Corosync.' 'daemon	Run the cluster daemon in the foreground.' 'demo	Start a demo cluster on this machine, and watch a failover.' 'diff	Compare two versions of the configuration.' 'dr	Record the disaster recovery site.' 'drill	Test failover: move each service to each node and back.' 'group	Send messages to process groups.' 'history	Show changes, failures, fencing events and moves.' 'install-unit	Install the systemd units.' 'lock	Hold a cluster-wide lock while a command runs.' 'logs	Show the logs of a resource.' 'maintenance	Put resources or nodes into maintenance mode.' 'metrics	Print or serve Prometheus metrics.' 'monitor	Show the status, updated live.' 'node	Drain nodes for maintenance; run rolling updates.' 'panic	Report a kernel panic from the crash kernel.' 'postgresql	Configure, restart and repair a PostgreSQL database.' 'property	Show and set cluster-wide options.' 'quorum	Show and configure quorum and the witness.' 'recipe	Set up a web server, a database or another common service.' 'redo	Reapply a change that was undone.' 'report	Collect logs and state in one file.' 'resource	Create, change, move and delete resources; add health checks.' 'ring	Show the connections between the nodes.' 'rule	Test rules, and show when their results change.' 'sam	Run a program and restart it when it fails.' 'shell	Open the interactive shell, with completion.' 'simulate	Show what the cluster would do.' 'status	Show problems, nodes, resources and failover readiness.' 'stonith	Configure fencing (STONITH); fence a node.' 'store	Read and write values in the cluster-wide key-value store.' 'tag	Tag sets of resources.' 'ticket	Grant and revoke tickets at this site.' 'transition	Show, draw and replay past scheduler decisions.' 'undo	Undo a configuration change.' 'vm	Show and change the definitions of virtual machines.' 'web	Open the web UI.' 'why	Explain why a resource is running on a node, or why it is stopped.' 'witness	Run a witness, which provides a tie-breaking vote.'
        case 'acl'
            printf '%s\n' 'can	Check whether a user can read or change the elements that match an XPath expression.' 'config	Show roles, users and groups, and whether access control is enabled.' 'disable	Disable access control.' 'enable	Enable access control.' 'group	Create and delete ACL groups.' 'permission	Add and delete the permissions of roles.' 'role	Create, delete, assign and unassign roles.' 'user	Create and delete ACL users.'
        case 'acl can'
            printf '%s\n' 'read' 'write'
        case 'acl group'
            printf '%s\n' 'create	Create an ACL group for a system group, and assign roles to it.' 'delete	Delete an ACL group and its role assignments.'
        case 'acl permission'
            printf '%s\n' 'add	Add read, write or deny permissions to a role.' 'delete	Delete a permission by its id, which `pcsx acl config` shows.'
        case 'acl permission add'
            printf '%s\n' 'read' 'write' 'deny' 'xpath' 'id'
        case 'acl role'
            printf '%s\n' 'assign	Assign a role to a user or a group.' 'create	Create a role with permissions.' 'delete	Delete a role, and unassign it from all users and groups.' 'unassign	Unassign a role from a user or a group.'
        case 'acl role assign'
            printf '%s\n' 'to' 'user' 'group'
        case 'acl role create'
            printf '%s\n' 'description=' 'read' 'write' 'deny' 'xpath' 'id'
        case 'acl role unassign'
            printf '%s\n' 'from' 'user' 'group'
        case 'acl user'
            printf '%s\n' 'create	Create an ACL user for a system user, and assign roles to it.' 'delete	Delete an ACL user and its role assignments.'
        case 'agent'
            printf '%s\n' 'describe	Show an agent\'s description, parameters and recommended operations.' 'list	List agents, optionally only those of one standard or provider.' 'validate	Have an agent validate parameters before you create a resource.'
        case 'agent validate'
            printf '%s\n' 'node='
        case 'alert'
            printf '%s\n' 'config	Show alerts and their recipients.' 'create	Create an alert, which runs a program when something happens in the cluster.' 'delete	Delete alerts.' 'recipient	Add, change and remove recipients of alerts.' 'test	Send a test event to an alert, and show the result.' 'update	Update an alert.'
        case 'alert create'
            printf '%s\n' 'path=' 'id=' 'description=' 'options' 'meta'
        case 'alert recipient'
            printf '%s\n' 'add	Add a recipient to an alert.' 'delete	Remove a recipient from an alert.' 'update	Update a recipient.'
        case 'alert recipient add'
            printf '%s\n' 'value=' 'id=' 'description=' 'options' 'meta'
        case 'alert recipient update'
            printf '%s\n' 'value=' 'description=' 'options' 'meta'
        case 'alert test'
            printf '%s\n' 'node='
        case 'alert update'
            printf '%s\n' 'path=' 'description=' 'options' 'meta'
        case 'booth'
            printf '%s\n' 'config	Show booth\'s configuration on this node.' 'create	Create a group with a virtual IP and the booth service.' 'delete	Delete the resources that run booth.' 'destroy	Remove booth\'s files from this node.' 'setup	Create a booth configuration and key.' 'ticket	Add and remove tickets in booth\'s configuration.'
        case 'booth create'
            printf '%s\n' 'ip'
        case 'booth setup'
            printf '%s\n' 'sites' 'arbitrators'
        case 'booth ticket'
            printf '%s\n' 'add	Add a ticket to booth\'s configuration.' 'cleanup	Delete the state of a ticket.' 'delete	Remove a ticket from booth\'s configuration.' 'standby	Cleanly stop or demote the resources that depend on a ticket, before you revoke it.'
        case 'cib'
            printf '%s\n' 'commit	Commit a shadow configuration to the cluster as a single change.' 'delete	Delete shadow configurations.' 'diff	Show the changes made in a shadow configuration.' 'element	Describe elements of the configuration.' 'import	Create a shadow configuration from a file.' 'list	List shadow configurations, and mark the one in use.' 'new	Create a shadow configuration.' 'reset	Reset a shadow configuration to the current configuration.' 'use	Switch this terminal to a shadow configuration, or back to the live cluster.'
        case 'cib element'
            printf '%s\n' 'description	Show or set the description of an element.'
        case 'cib use'
            printf '%s\n' 'live'
        case 'client'
            printf '%s\n' 'local-auth	Report that no password is needed.'
        case 'cluster'
            printf '%s\n' 'accept	Wait for this machine to be added to a new cluster, and confirm that both machines show the same code.' 'authkey	Rotate the cluster key, or show the progress of a rotation.' 'check	Check names, clocks, MTU, ports, watchdogs and other common causes of failures.' 'cib	Print the CIB, or save it to a file that you can then modify with -f.' 'cib-push	Load a CIB file into the cluster: the whole file, one section, or only your changes.' 'cib-upgrade	Upgrade the configuration to the newest schema.' 'cipher	Show or change the cipher suite, for example for FIPS mode.' 'config	Show the cluster\'s nodes, or show and edit a corosync.conf.' 'destroy	Permanently remove this node from its cluster, stop its resources and delete its keys.' 'disable	Do not start the daemon at boot on this node, the specified nodes, or all nodes (--all).' 'discover	Use mDNS to list the machines that are waiting to join a cluster.' 'edit	Edit the configuration in an editor, and commit the changes.' 'enable	Start the daemon at boot on this node, the specified nodes, or all nodes (--all).' 'force-new	Restart the cluster with only this node, after most nodes are permanently lost.' 'import	Import the configuration of a Pacemaker cluster, and report how each part is handled.' 'info	Show the state, name and addresses of the daemon on this node.' 'join	Join a cluster with a token from `pcsx cluster token`.' 'link	Add, update, remove and show links on a running cluster.' 'node	Add and remove nodes, remote nodes and guest nodes.' 'nodekey	Rotate the identity key of one node.' 'rejoin	Rejoin a cluster after force-new was used to restart it without this node.' 'rename	Rename the cluster.' 'restart	Cleanly stop and restart this node, or the specified nodes.' 'setup	Create a cluster from machines that are running pcsx but are not in a cluster yet.' 'start	Rejoin the cluster after a stop, and resume running resources.' 'status	Show a summary of the cluster, its nodes and any problems.' 'stop	Move or stop all resources, and leave the cluster.' 'takeover	Take over a running Pacemaker cluster without stopping any service.' 'token	Create a single-use join token that is valid for one hour, or for TIME.' 'verify	Check the configuration: schema, references, loops, values, scores and fencing.'
        case 'cluster authkey'
            printf '%s\n' 'rotate	Rotate the cluster key without downtime.' 'status	Show whether a key rotation is in progress, and which nodes it is waiting for.'
        case 'cluster cib'
            printf '%s\n' 'scope='
        case 'cluster cib-push'
            printf '%s\n' 'scope=' 'diff-against='
        case 'cluster cipher'
            printf '%s\n' 'set	Change the cluster\'s cipher suite while all services keep running.' 'status	Show the cluster\'s cipher suite, and the progress of any change to it.'
        case 'cluster cipher set'
            printf '%s\n' 'default' 'fips'
        case 'cluster config'
            printf '%s\n' 'show	Show the cluster\'s name, nodes and addresses, or the settings in a corosync.conf.' 'update	Update a corosync.conf.' 'uuid	Generate a cluster UUID in a corosync.conf.'
        case 'cluster config update'
            printf '%s\n' 'transport' 'compression' 'crypto' 'totem'
        case 'cluster config uuid'
            printf '%s\n' 'generate	Generate a new cluster UUID in a corosync.conf.'
        case 'cluster edit'
            printf '%s\n' 'scope='
        case 'cluster link'
            printf '%s\n' 'add	Add a link, with one address for every node.' 'remove	Remove links by number.' 'status	Show the state of all links to the other nodes.' 'update	Change the addresses of some nodes on a link, or the priority of the link.'
        case 'cluster link add'
            printf '%s\n' 'priority='
        case 'cluster link update'
            printf '%s\n' 'priority='
        case 'cluster node'
            printf '%s\n' 'add	Print the command and token that a new node needs to join the cluster.' 'add-guest	Add a cluster-managed virtual machine as a guest node.' 'add-remote	Add a remote node, which runs resources but does not vote.' 'clear	Delete a former node\'s entry, attributes and capacity from the configuration.' 'delete-guest	Remove a guest node, but keep its virtual machine resource.' 'delete-remote	Remove a remote node, by name or address.' 'remove	Permanently remove a node from the cluster, and move its resources to other nodes.' 'rename	Rename a stopped node, including all references to it in the configuration.'
        case 'cluster node add'
            printf '%s\n' 'addr='
        case 'cluster node add-remote'
            printf '%s\n' 'op' 'meta'
        case 'cluster nodekey'
            printf '%s\n' 'rotate	Rotate the identity key of NODE, or of this node, without downtime.'
        case 'cluster setup'
            printf '%s\n' 'addr=' 'transport' 'link' 'compression' 'crypto' 'totem' 'quorum'
        case 'cluster takeover'
            printf '%s\n' 'back'
        case 'cluster token'
            printf '%s\n' 'list' 'revoke' 'all'
        case 'compat'
            printf '%s\n' 'install	Link pcs, crm, crm_mon and the other tools to pcsx, in /usr/sbin and /usr/local/sbin.' 'remove	Remove the links that `pcsx compat install` created, and restore the original programs.'
        case 'completion'
            printf '%s\n' 'bash' 'zsh' 'fish'
        case 'config'
            printf '%s\n' 'backup	Write the configuration to an archive.' 'checkpoint	View and restore earlier versions of the configuration.' 'convert	Convert a configuration file to another format: crm, xml, json or cmd.' 'diff	Compare two versions of the configuration, like pcsx diff.' 'graph	Draw resources with their order and colocation constraints, as SVG or Graphviz dot.' 'keep	Confirm changes that were made with --confirmed TIME, before they are rolled back.' 'load	Load a crm, XML or JSON file into the configuration (use - for standard input).' 'restore	Restore the configuration from an archive, as one change that you can undo.' 'save	Save the configuration, or the specified objects, to a file (use - for standard output).' 'show	Show nodes, resources, fence devices, constraints, alerts, defaults, properties and tags.'
        case 'config checkpoint'
            printf '%s\n' 'diff	Compare two checkpoints, or one checkpoint with the current configuration.' 'list	List the checkpoints.' 'restore	Restore the configuration as it was after a change.' 'view	Show the configuration as it was after a change.'
        case 'config checkpoint diff'
            printf '%s\n' 'live'
        case 'configure'
            printf '%s\n' 'acl_group	Assign roles to a group of users.' 'acl_target	Assign roles to a user.' 'alert	Run a program when something happens in the cluster.' 'bundle	Define a bundle of containers, and the resource inside them.' 'clone	Run a resource or group on several nodes.' 'colocation	Keep the first resource on the same node as the second.' 'commit	Commit the changes.' 'default-timeouts	Set operation timeouts to the values that their agents recommend.' 'delete	Delete elements, along with the constraints and references that depend on them.' 'diff	Show the uncommitted changes.' 'edit	Edit the configuration, or the named elements, in a text editor.' 'erase	Delete the whole configuration.' 'fencing_topology	Set the order in which fence devices are tried.' 'filter	Pipe the configuration text through a program, and load its output.' 'get-property	Print the values of cluster properties, or their defaults.' 'graph	Write a graph of the resources and constraints to a file, or print it in dot format.' 'group	Define a group of resources that run together and start in order.' 'load	Load a file (- for stdin).' 'location	Set a resource\'s preference for a node, pin it to the node, or ban it from the node.' 'merge	Resolve conflicts with other users\' changes, by keeping either your values or theirs.' 'modgroup	Add a resource to a group, or remove it from the group.' 'monitor	Add a monitor operation to a resource.' 'node	Set a node\'s attributes and capacities.' 'op_defaults	Set default options for all operations.' 'order	Start resources in the specified order, and stop them in reverse order.' 'primitive	Define a resource that an agent starts, stops and monitors.' 'property	Set cluster properties.' 'refresh	Discard the uncommitted changes, and reload the configuration.' 'rename	Change the id of an element.' 'role	Define a role, which specifies what its users can read and change.' 'rsc_defaults	Set default meta attributes for all resources.' 'rsc_template	Define a template that primitives can refer to as @ID.' 'rsc_ticket	Allow resources to run only while the site holds a ticket.' 'save	Write the configuration, or the named elements, to a file.' 'schema	Print the schema that the configuration is checked against.' 'set	Change a single setting of a resource, a node or an operation.' 'show	Show the configuration, or parts of it: ID, type:KIND, tag:ID, related:ID, changed.' 'tag	Tag a set of resources.' 'verify	Check the configuration and report any problems.' 'xml	Add an element as raw XML, for anything that crm syntax cannot express.'
        case 'configure alert'
            printf '%s\n' 'attributes' 'meta' 'select' 'nodes' 'fencing' 'resources' 'to'
        case 'configure bundle'
            printf '%s\n' 'docker' 'podman' 'rkt' 'network' 'port-mapping' 'storage' 'storage-mapping' 'primitive' 'meta'
        case 'configure clone'
            printf '%s\n' 'description=' 'meta' 'params'
        case 'configure colocation'
            printf '%s\n' 'node-attribute='
        case 'configure commit'
            printf '%s\n' 'force'
        case 'configure erase'
            printf '%s\n' 'nodes'
        case 'configure group'
            printf '%s\n' 'description=' 'meta' 'params'
        case 'configure load'
            printf '%s\n' 'xml' 'update' 'replace' 'push'
        case 'configure location'
            printf '%s\n' 'role=' 'resource-discovery=' 'rule'
        case 'configure merge'
            printf '%s\n' 'mine' 'theirs'
        case 'configure modgroup'
            printf '%s\n' 'add' 'after' 'before' 'remove'
        case 'configure node'
            printf '%s\n' 'description=' 'attributes' 'utilization'
        case 'configure op_defaults'
            printf '%s\n' 'rule'
        case 'configure order'
            printf '%s\n' 'symmetrical='
        case 'configure primitive'
            printf '%s\n' 'description=' 'params' 'meta' 'utilization' 'operations' 'op' 'op_params' 'op_meta'
        case 'configure property'
            printf '%s\n' 'rule'
        case 'configure role'
            printf '%s\n' 'read' 'write' 'deny'
        case 'configure rsc_defaults'
            printf '%s\n' 'rule'
        case 'configure rsc_template'
            printf '%s\n' 'description=' 'params' 'meta' 'utilization' 'operations' 'op' 'op_params' 'op_meta'
        case 'configure rsc_ticket'
            printf '%s\n' 'loss-policy='
        case 'configure save'
            printf '%s\n' 'xml'
        case 'configure show'
            printf '%s\n' 'xml'
        case 'constraint'
            printf '%s\n' 'colocation	Keep resources on the same node, or on different nodes.' 'config	Show all constraints.' 'delete	Delete constraints or location rules by id.' 'location	Set which nodes a resource prefers or avoids.' 'order	Set the order in which resources start and stop.' 'ref	List the constraints that refer to a resource.' 'rule	Add and delete the rules of location constraints.' 'ticket	Make resources depend on a ticket.'
        case 'constraint colocation'
            printf '%s\n' 'add	Keep a resource on the same node as another.' 'config	Show colocation constraints.' 'delete	Delete the colocation constraints between two resources.' 'set	Keep sets of resources together.'
        case 'constraint colocation add'
            printf '%s\n' 'with'
        case 'constraint colocation set'
            printf '%s\n' 'set' 'setoptions'
        case 'constraint location'
            printf '%s\n' 'add	Add a location constraint with an id of your choice.' 'config	Show location constraints, by resource or by node.' 'delete	Delete location constraints.' 'of	Make a resource prefer or avoid nodes, using scores or a rule.'
        case 'constraint location add'
            printf '%s\n' 'score=' 'resource-discovery='
        case 'constraint location config'
            printf '%s\n' 'resources' 'nodes'
        case 'constraint location of'
            printf '%s\n' 'prefers' 'avoids' 'rule'
        case 'constraint order'
            printf '%s\n' 'config	Show order constraints.' 'delete	Remove resources from all order constraints.' 'of	Make one resource start, stop or change its role before another.' 'set	Set the order in which sets of resources start and stop.'
        case 'constraint order of'
            printf '%s\n' 'then'
        case 'constraint order set'
            printf '%s\n' 'set' 'setoptions'
        case 'constraint rule'
            printf '%s\n' 'add	Add a rule to a location constraint.' 'delete	Delete a rule.'
        case 'constraint rule add'
            printf '%s\n' 'id=' 'role=' 'score=' 'score-attribute='
        case 'constraint ticket'
            printf '%s\n' 'add	Allow a resource to run only while this site holds a ticket.' 'config	Show ticket constraints.' 'delete	Delete the constraints between a resource and a ticket.' 'set	Allow sets of resources to run only while this site holds a ticket.'
        case 'constraint ticket add'
            printf '%s\n' 'loss-policy=' 'id='
        case 'constraint ticket set'
            printf '%s\n' 'set' 'setoptions' 'ticket='
        case 'dr'
            printf '%s\n' 'config	Show the role of this site, and the nodes of the other site.' 'destroy	Delete this node\'s record of the recovery site.' 'set-recovery-site	Record the nodes of the recovery site, which takes over if this site is lost.' 'status	Show the status of this site, and how to get the status of the other site.'
        case 'group'
            printf '%s\n' 'list	List the groups and the processes in them.' 'send	Join a group, send a message to its members, and leave the group.' 'watch	Join a group, and show its messages and membership changes until you press Ctrl-C.'
        case 'host'
            printf '%s\n' 'auth	Show whether nodes are authenticated.' 'deauth	Explain that a node stays authenticated until it is removed from the cluster.'
        case 'host auth'
            printf '%s\n' 'addr='
        case 'lock'
            printf '%s\n' 'acquire	Acquire a lock and print its token.' 'list	List the locks with their holders, their tokens and the number of waiting processes.' 'release	Release a lock that `pcsx lock acquire` holds on this node, by terminating that process.' 'run	Run a command while holding a lock.'
        case 'maintenance'
            printf '%s\n' 'off	Turn off maintenance mode for the cluster, or for one node or resource.' 'on	Turn on maintenance mode for the cluster, or for one node or resource.' 'status	Show whether the cluster, nodes or resources are in maintenance.'
        case 'node'
            printf '%s\n' 'attribute	Show or set permanent attributes of nodes; an empty value removes an attribute.' 'drain	Put nodes in standby, and wait until all resources have moved off them.' 'maintenance	Put nodes in maintenance.' 'rolling	Update the nodes one at a time.' 'rolling-release	End a node\'s turn in a rolling update, so that the other nodes can proceed.' 'rolling-resume	Finish this node\'s rolling update after the reboot, and let the next node proceed.' 'standby	Put nodes in standby, which moves all resources off them.' 'unmaintenance	Take nodes out of maintenance, so that their resources are managed again.' 'unstandby	Take nodes out of standby, so that they can run resources again.' 'utilization	Show or set a node\'s capacity (utilization attributes).'
        case 'pcsd'
            printf '%s\n' 'status	Show which nodes are online.'
        case 'postgresql'
            printf '%s\n' 'hba	Change the cluster-wide pg_hba rules, which are matched before each node\'s pg_hba.conf.' 'promote	Force the promotion of a replica, even though acknowledged commits may be lost.' 'reinit	Reinitialize a replica from the primary with pg_basebackup.' 'rejoin	Rewind a diverged replica, discarding the commits that the primary does not have.' 'restart	Restart the servers one at a time, without a switchover.' 'set	Set server parameters for all nodes.' 'show	Show the cluster\'s server parameters and pg_hba rules, and the state of each server.' 'status	Show the role and health of each server.'
        case 'postgresql hba'
            printf '%s\n' 'add	Append cluster-wide rules.' 'delete	Delete cluster-wide rules.' 'set	Replace all cluster-wide rules with the given ones, in that order.'
        case 'property'
            printf '%s\n' 'config	Show the properties that are set.' 'defaults	Show the default values of cluster properties.' 'describe	Describe cluster properties, with their allowed values and defaults.' 'set	Set cluster properties.' 'unset	Remove cluster properties, so that their defaults apply.'
        case 'quorum'
            printf '%s\n' 'config	Show the quorum options, the votes of each node, and the witness.' 'device	An alias for witness.' 'expected-votes	Lower the expected votes to VOTES.' 'explain	Explain the current quorum state, and the effect of losing each node.' 'simulate	Show what would happen if these nodes failed at the same time, without changing anything.' 'status	Show whether this node has quorum and why, along with the votes and any pending takeovers.' 'unblock	Stop waiting for all voters (wait_for_all), and continue with the nodes that are online.' 'update	Change quorum options on a running cluster.' 'witness	Add or remove a witness, which provides a tie-breaking vote.'
        case 'quorum device'
            printf '%s\n' 'add	Add a witness to this cluster, or a quorum device to a corosync.conf.' 'remove	Remove the witness from this cluster, or a quorum device from a corosync.conf.' 'status	Show the witness, and whether it is responding to this node.'
        case 'quorum device add'
            printf '%s\n' 'model' 'net' 'heuristics'
        case 'quorum witness'
            printf '%s\n' 'add	Add a witness, whose vote lets one of two nodes continue without the other.' 'remove	Remove the witness.' 'status	Show the witness, and whether it is responding to this node.'
        case 'ra'
            printf '%s\n' 'classes	List the standards of the locally installed agents.' 'info	Show an agent\'s description, parameters and recommended operations.' 'list	List agents, optionally only those of one standard or provider.' 'providers	List the providers of the installed OCF agents, or of one agent type.' 'validate	Have an agent validate parameters before you create a resource.'
        case 'ra validate'
            printf '%s\n' 'node='
        case 'recipe'
            printf '%s\n' 'list	List the recipes.' 'run	Create a recipe\'s resources in a single change.' 'show	Show a recipe\'s parameters, or the configuration that it would create from your values.'
        case 'resource'
            printf '%s\n' 'agent	Have an agent validate parameters.' 'agents	List agents, optionally only those of one standard or provider.' 'ban	Ban a resource from the specified node, or from the node where it is running.' 'bundle	Manage bundles, which are containers with resources inside them.' 'check	Manage health checks, which monitor service responses and network connectivity.' 'cleanup	Clear failures, so that the cluster tries to start a resource again.' 'clear	Remove the constraints that move and ban created.' 'clone	Run a resource or group on several nodes at once.' 'config	Show how resources are configured, as text, as commands or as JSON.' 'create	Create a resource from an agent or a systemd unit.' 'debug-demote	Run the agent\'s demote action manually on any node, and show its output.' 'debug-monitor	Run the agent\'s monitor action manually on any node, and show its output.' 'debug-promote	Run the agent\'s promote action manually on any node, and show its output.' 'debug-start	Run the agent\'s start action manually on any node, and show its output.' 'debug-stop	Run the agent\'s stop action manually on any node, and show its output.' 'defaults	Show and set default values for all resources.' 'delete	Delete resources, together with their members and the constraints that refer to them.' 'demote	Demote all instances of a promotable clone.' 'describe	Show an agent\'s description, parameters and recommended operations.' 'description	Show or set the description of an element.' 'disable	Stop resources and keep them stopped.' 'enable	Allow the cluster to start resources.' 'failcount	Show and clear the fail counts of resources.' 'group	List groups, and add or remove their members.' 'list	List agents by their full names, with short descriptions.' 'manage	Let the cluster manage resources again.' 'meta	Set meta attributes of a resource, group or clone; an empty value removes an attribute.' 'move	Move a resource to another node, without leaving a constraint behind.' 'move-with-constraint	Move a resource by adding a constraint, which remains until it expires or you clear it.' 'op	Add and delete resource operations, and set their defaults.' 'promotable	Run a resource or group on several nodes, and promote some of the instances.' 'promote	Allow the instances of a promotable clone to be promoted again after `demote`.' 'providers	List the providers of the installed OCF agents, or of one agent type.' 'refresh	Delete a resource\'s operation history, and probe it again.' 'relations	Show the relations of a resource: its parents, members and constraints.' 'relocate	Move resources to the nodes where they would run without stickiness.' 'restart	Restart a resource.' 'safe-disable	Stop resources and keep them stopped, unless this would affect other resources.' 'standards	List the standards of the locally installed agents.' 'status	Show which resources are running, and on which nodes.' 'timing	Show how long operations take, along with their configured and recommended timeouts.' 'trace	Trace the execution of a resource\'s agent, and show the traces.' 'unclone	Convert a clone back into an ordinary resource or group.' 'ungroup	Remove some or all resources from a group.' 'unmanage	Stop managing resources, and leave them as they are.' 'untrace	Stop tracing all operations of a resource, or only the specified one.' 'update	Update the parameters, operations and meta attributes of a resource.' 'utilization	Show or set how much of a node\'s capacity a resource needs.' 'validate	Have a resource\'s agent validate its parameters, on this node or another one.'
        case 'resource agent'
            printf '%s\n' 'validate	Have an agent validate parameters before you create a resource.'
        case 'resource agent validate'
            printf '%s\n' 'node='
        case 'resource ban'
            printf '%s\n' 'lifetime='
        case 'resource bundle'
            printf '%s\n' 'create	Create a bundle of containers from one image, optionally with networking and storage.' 'reset	Replace all settings of a bundle, but keep the resource inside it.' 'update	Update a bundle.'
        case 'resource bundle create'
            printf '%s\n' 'container' 'network' 'port-map' 'storage-map' 'meta'
        case 'resource bundle reset'
            printf '%s\n' 'container' 'network' 'port-map' 'storage-map' 'meta'
        case 'resource bundle update'
            printf '%s\n' 'container' 'network' 'port-map' 'add' 'delete' 'remove' 'storage-map' 'meta'
        case 'resource check'
            printf '%s\n' 'add	Add a health check to a resource, without restarting it.' 'list	List the health checks of one or all resources, and the nodes where they are failing.' 'remove	Remove a health check, specified by its definition or its number.' 'run	Run a resource\'s health checks once and show the results, without restarting anything.'
        case 'resource check run'
            printf '%s\n' 'node='
        case 'resource cleanup'
            printf '%s\n' 'node=' 'operation=' 'interval='
        case 'resource clone'
            printf '%s\n' 'meta'
        case 'resource create'
            printf '%s\n' 'op' 'meta' 'clone' 'promotable' 'bundle'
        case 'resource debug-demote'
            printf '%s\n' 'node='
        case 'resource debug-monitor'
            printf '%s\n' 'node='
        case 'resource debug-promote'
            printf '%s\n' 'node='
        case 'resource debug-start'
            printf '%s\n' 'node='
        case 'resource debug-stop'
            printf '%s\n' 'node='
        case 'resource defaults'
            printf '%s\n' 'config	Show the default values, or set them if you specify NAME=VALUE.' 'set	Create, change and delete sets of default values for resources.' 'update	Set default values; an empty value removes a default.'
        case 'resource defaults set'
            printf '%s\n' 'create	Create a set of default values, optionally with a rule that limits where it applies.' 'delete	Delete sets of default values, by their ids.' 'update	Change values in a set of default values; an empty value removes one.'
        case 'resource defaults set create'
            printf '%s\n' 'id=' 'score=' 'meta' 'rule'
        case 'resource defaults set update'
            printf '%s\n' 'meta'
        case 'resource failcount'
            printf '%s\n' 'reset	Clear the failures of one operation or of all operations, so that the cluster retries them.' 'set	Set a resource\'s fail count on a node.' 'show	Show the fail counts of resources on each node.'
        case 'resource failcount reset'
            printf '%s\n' 'node=' 'operation=' 'interval='
        case 'resource failcount show'
            printf '%s\n' 'node=' 'operation=' 'interval='
        case 'resource group'
            printf '%s\n' 'add	Add resources to a group or reorder them.' 'delete	Remove some or all resources from a group.' 'list	List the groups and their members, in the order in which they start.'
        case 'resource move-with-constraint'
            printf '%s\n' 'lifetime='
        case 'resource op'
            printf '%s\n' 'add	Add an operation to a resource.' 'defaults	Show and set default values for all operations.' 'delete	Delete an operation, specified by its id or by all of its options.'
        case 'resource op defaults'
            printf '%s\n' 'config	Show the default values, or set them if you specify NAME=VALUE.' 'set	Create, change and delete sets of default values for operations.' 'update	Set default values; an empty value removes a default.'
        case 'resource op defaults set'
            printf '%s\n' 'create	Create a set of default values, optionally with a rule that limits where it applies.' 'delete	Delete sets of default values, by their ids.' 'update	Change values in a set of default values; an empty value removes one.'
        case 'resource op defaults set create'
            printf '%s\n' 'id=' 'score=' 'meta' 'rule'
        case 'resource op defaults set update'
            printf '%s\n' 'meta'
        case 'resource promotable'
            printf '%s\n' 'meta'
        case 'resource refresh'
            printf '%s\n' 'node='
        case 'resource relocate'
            printf '%s\n' 'clear	Remove the constraints left behind by an interrupted `relocate run`.' 'dry-run	Show which resources `relocate run` would move, without moving them.' 'run	Move some or all resources to the nodes where they would run without stickiness.' 'show	Show which resources would move if they had no stickiness, and to which nodes.'
        case 'resource status'
            printf '%s\n' 'node='
        case 'resource timing'
            printf '%s\n' 'node='
        case 'resource trace'
            printf '%s\n' 'on	Start tracing all operations of a resource, or only the specified ones.' 'show	Show traced and failed operations, including what any hung operation was waiting for.'
        case 'resource trace show'
            printf '%s\n' 'node='
        case 'resource update'
            printf '%s\n' 'op' 'meta'
        case 'resource validate'
            printf '%s\n' 'node='
        case 'ring'
            printf '%s\n' 'links	Show the state, round-trip time, packet loss and maximum packet size of every link.' 'stats	Show packet counters, drops by reason, and missed scheduling deadlines.' 'status	Show the membership, the replicated log, this node\'s state, and the traffic to each peer.'
        case 'rule'
            printf '%s\n' 'check	Evaluate a rule now, or at the time specified with --at.' 'next	Show when the result of a rule will next change.'
        case 'site'
            printf '%s\n' 'ticket	Grant and revoke tickets.'
        case 'site ticket'
            printf '%s\n' 'activate	Take a ticket out of standby.' 'cleanup	Delete the state of a ticket.' 'grant	Grant a ticket to this site.' 'revoke	Revoke a ticket from this site.' 'show	Show the tickets, when they were granted to this site, and the constraints that use them.' 'standby	Cleanly stop or demote the resources that depend on a ticket, before you revoke it.' 'time	Show when a ticket was last granted to this site.'
        case 'status'
            printf '%s\n' 'booth	Explain how to check booth\'s status.' 'cluster	Show a cluster summary and the state of each node.' 'cluster-wide	Show a summary, the nodes, the resources, and any problems with suggested next steps.' 'corosync	Show the members and links, like pcsx ring status.' 'nodes	Show the nodes and their states.' 'pcsd	Show which nodes are online.' 'qdevice	Show the witness status, like pcsx quorum witness status.' 'query	Query a resource.' 'quorum	Show the quorum status, like pcsx quorum status.' 'resources	Show where resources are running.' 'tickets	Show this site\'s tickets.' 'wait	Wait until the cluster has no pending actions.' 'xml	Show the status in crm_mon\'s XML format.'
        case 'status nodes'
            printf '%s\n' 'corosync' 'both' 'config'
        case 'status query'
            printf '%s\n' 'resource' 'exists' 'is-type' 'is-state' 'get-nodes'
        case 'status resources'
            printf '%s\n' 'node='
        case 'stonith'
            printf '%s\n' 'cleanup	Clear failures, so that the cluster tries to start a resource again.' 'config	Show how fence devices are configured, as text, as commands or as JSON.' 'confirm	Confirm that a lost node is powered off, so that its resources start elsewhere.' 'create	Create a fence device.' 'defaults	Show and set default values for all resources.' 'delete	Delete resources, together with their members and the constraints that refer to them.' 'describe	Show the parameters of a fence agent.' 'description	Show or set the description of an element.' 'disable	Stop resources and keep them stopped.' 'enable	Allow the cluster to start resources.' 'failcount	Show and clear the fail counts of resources.' 'fence	Fence a node now, by rebooting it or powering it off.' 'history	Show which nodes have been fenced.' 'level	Configure the order in which devices fence a node.' 'list	List the installed fence agents with their descriptions.' 'meta	Set meta attributes of a resource, group or clone; an empty value removes an attribute.' 'op	Add and delete resource operations, and set their defaults.' 'refresh	Delete a resource\'s operation history, and probe it again.' 'sbd	Configure SBD, which fences nodes by using shared disks and watchdogs.' 'status	Show which fence devices are running, and on which nodes.' 'test	Check that every node can query every fence device, without fencing any node.' 'update	Update the parameters, operations and meta attributes of a fence device.' 'update-scsi-devices	Change the disks of a SCSI fence device.' 'verify	Check that every device and node that a fencing level refers to exists.'
        case 'stonith cleanup'
            printf '%s\n' 'node=' 'operation=' 'interval='
        case 'stonith create'
            printf '%s\n' 'op' 'meta'
        case 'stonith defaults'
            printf '%s\n' 'config	Show the default values, or set them if you specify NAME=VALUE.' 'set	Create, change and delete sets of default values for resources.' 'update	Set default values; an empty value removes a default.'
        case 'stonith defaults set'
            printf '%s\n' 'create	Create a set of default values, optionally with a rule that limits where it applies.' 'delete	Delete sets of default values, by their ids.' 'update	Change values in a set of default values; an empty value removes one.'
        case 'stonith defaults set create'
            printf '%s\n' 'id=' 'score=' 'meta' 'rule'
        case 'stonith defaults set update'
            printf '%s\n' 'meta'
        case 'stonith failcount'
            printf '%s\n' 'reset	Clear the failures of one operation or of all operations, so that the cluster retries them.' 'set	Set a resource\'s fail count on a node.' 'show	Show the fail counts of resources on each node.'
        case 'stonith failcount reset'
            printf '%s\n' 'node=' 'operation=' 'interval='
        case 'stonith failcount show'
            printf '%s\n' 'node=' 'operation=' 'interval='
        case 'stonith history'
            printf '%s\n' 'cleanup	Clear the fencing history of one or all nodes, except for operations in progress.' 'show	Show the fencing history, newest first.' 'update	Show the size of the fencing history, which is already replicated to all nodes.'
        case 'stonith level'
            printf '%s\n' 'add	Add a fencing level.' 'clear	Delete all levels, or only those for one target or set of devices.' 'config	Show the fencing levels of every target.' 'delete	Delete the levels with this number, optionally only for one target or set of devices.' 'verify	Check that every device and node that a fencing level refers to exists.'
        case 'stonith level add'
            printf '%s\n' 'id='
        case 'stonith level clear'
            printf '%s\n' 'target' 'stonith'
        case 'stonith level delete'
            printf '%s\n' 'target' 'stonith'
        case 'stonith op'
            printf '%s\n' 'add	Add an operation to a resource.' 'defaults	Show and set default values for all operations.' 'delete	Delete an operation, specified by its id or by all of its options.'
        case 'stonith op defaults'
            printf '%s\n' 'config	Show the default values, or set them if you specify NAME=VALUE.' 'set	Create, change and delete sets of default values for operations.' 'update	Set default values; an empty value removes a default.'
        case 'stonith op defaults set'
            printf '%s\n' 'create	Create a set of default values, optionally with a rule that limits where it applies.' 'delete	Delete sets of default values, by their ids.' 'update	Change values in a set of default values; an empty value removes one.'
        case 'stonith op defaults set create'
            printf '%s\n' 'id=' 'score=' 'meta' 'rule'
        case 'stonith op defaults set update'
            printf '%s\n' 'meta'
        case 'stonith refresh'
            printf '%s\n' 'node='
        case 'stonith sbd'
            printf '%s\n' 'config	Show whether fencing relies on watchdogs alone, and each node\'s SBD settings.' 'device	Set up shared disks, and write messages to them.' 'disable	Stop the SBD readers.' 'enable	Start the SBD reader on each node, and enable it at boot.' 'status	Show the state of each node\'s SBD reader or watchdog, and the messages on the disks.' 'watchdog	Show the watchdog devices on this machine.'
        case 'stonith sbd device'
            printf '%s\n' 'message	Write a message into a node\'s slot: test, reset, off, crashdump, exit or clear.' 'setup	Initialize shared disks for SBD.'
        case 'stonith sbd device setup'
            printf '%s\n' 'device='
        case 'stonith sbd enable'
            printf '%s\n' 'device=' 'watchdog=' 'SBD_OPTION='
        case 'stonith sbd watchdog'
            printf '%s\n' 'list	List this machine\'s watchdogs, without opening them.'
        case 'stonith status'
            printf '%s\n' 'node='
        case 'stonith test'
            printf '%s\n' 'node='
        case 'stonith update'
            printf '%s\n' 'op' 'meta'
        case 'stonith update-scsi-devices'
            printf '%s\n' 'set' 'add' 'delete' 'remove'
        case 'store'
            printf '%s\n' 'delete	Remove a key.' 'get	Show the value of one key.' 'list	List keys with their types and values, optionally only those that begin with PREFIX.' 'set	Set a key.' 'watch	Show the keys that begin with PREFIX, and then follow changes until you press Ctrl-C.'
        case 'tag'
            printf '%s\n' 'config	Show tags and their resources.' 'create	Create a tag for resources.' 'delete	Delete tags, but keep their resources.' 'update	Add, reorder or remove the resources in a tag.'
        case 'tag update'
            printf '%s\n' 'add' 'remove' 'delete'
        case 'ticket'
            printf '%s\n' 'activate	Take a ticket out of standby.' 'cleanup	Delete the state of a ticket.' 'grant	Grant a ticket to this site.' 'revoke	Revoke a ticket from this site.' 'show	Show the tickets, when they were granted to this site, and the constraints that use them.' 'standby	Cleanly stop or demote the resources that depend on a ticket, before you revoke it.' 'time	Show when a ticket was last granted to this site.'
        case 'transition'
            printf '%s\n' 'graph	Draw the actions of a transition and their dependencies.' 'list	List the transitions stored on this node and on the DC, newest first.' 'replay	Replay a transition from its stored input, and compare the results byte for byte.' 'show	Show a transition\'s actions in order, with the reason for each.'
        case 'vm'
            printf '%s\n' 'convert	Convert VirtualDomain resources to the ocf:pcsx:vm agent.' 'define	Replace the domain XML of a guest.' 'show	Print the domain XML that is used to start a guest.'
    end
end

function __pcsx_options
    switch "$argv"
        case ''
            printf '%s\n' '--force	Override errors where this is allowed.' '--json	Print the result as one JSON object, even on failure.' '--dry-run	Show what would change, without changing anything.' '--exit-code	With --dry-run, exit with status 2 if there are changes.' '--idempotent	Succeed if the object already exists or has already been deleted.' '--update	With --idempotent, update an existing object if its settings differ.' '--confirmed=	Undo the change after TIME unless it is confirmed.' '--shadow=	Work on this shadow configuration (see pcsx cib).' '--wait	Wait up to n seconds for the expected state, and fail if it is not reached.' '--request-timeout=	Set the request timeout to n seconds (default: 60).' '--debug	Show details, and the traceback of an internal error.' '--no-color	Disable coloured output.' '--help	Show this help.' '--version	Show the version.'
        case 'acl role delete'
            printf '%s\n' '--autodelete	Accepted for compatibility; has no effect.'
        case 'acl role unassign'
            printf '%s\n' '--autodelete	Accepted for compatibility; has no effect.'
        case 'agent describe'
            printf '%s\n' '--full	Also show advanced parameters.'
        case 'alert'
            printf '%s\n' '--output-format=	The output format: text, cmd or json.' '--show-secrets	Show passwords in clear text.'
        case 'alert config'
            printf '%s\n' '--output-format=	The output format: text, cmd or json.' '--show-secrets	Show passwords in clear text.'
        case 'apply'
            printf '%s\n' '--plan	Show what would be done, without changing anything.' '--prune	Delete objects that an earlier apply created and that are no longer in the file.' '--owner=	Tag the objects with this owner. --prune deletes only that owner\'s objects.' '--yes	Do not ask for confirmation.' '--format=	The file format: crm, xml, cmd or json.'
        case 'booth'
            printf '%s\n' '--booth-conf=	The path to the booth configuration file.' '--booth-key=	The path to the booth key file.' '--name=	Name of the booth configuration.'
        case 'booth config'
            printf '%s\n' '--booth-conf=	The path to the booth configuration file.' '--booth-key=	The path to the booth key file.' '--name=	Name of the booth configuration.'
        case 'booth create'
            printf '%s\n' '--name=	Name of the booth configuration.'
        case 'booth delete'
            printf '%s\n' '--name=	Name of the booth configuration.'
        case 'booth destroy'
            printf '%s\n' '--booth-conf=	The path to the booth configuration file.' '--booth-key=	The path to the booth key file.' '--name=	Name of the booth configuration.'
        case 'booth setup'
            printf '%s\n' '--booth-conf=	The path to the booth configuration file.' '--booth-key=	The path to the booth key file.' '--name=	Name of the booth configuration.'
        case 'booth ticket add'
            printf '%s\n' '--booth-conf=	The path to the booth configuration file.' '--booth-key=	The path to the booth key file.' '--name=	Name of the booth configuration.'
        case 'booth ticket delete'
            printf '%s\n' '--booth-conf=	The path to the booth configuration file.' '--booth-key=	The path to the booth key file.' '--name=	Name of the booth configuration.'
        case 'cluster check'
            printf '%s\n' '--fix	Fix the problems that can be fixed automatically.'
        case 'cluster cib'
            printf '%s\n' '--config	Operate only on the configuration section of the CIB.'
        case 'cluster cib-push'
            printf '%s\n' '--config	Operate only on the configuration section of the CIB.'
        case 'cluster config'
            printf '%s\n' '--corosync_conf=	Use this corosync.conf.' '--output-format=	The output format: text, cmd or json.'
        case 'cluster config show'
            printf '%s\n' '--corosync_conf=	Use this corosync.conf.' '--output-format=	The output format: text, cmd or json.'
        case 'cluster config update'
            printf '%s\n' '--corosync_conf=	Use this corosync.conf.'
        case 'cluster config uuid generate'
            printf '%s\n' '--corosync_conf=	Use this corosync.conf.'
        case 'cluster destroy'
            printf '%s\n' '--all	Destroy the cluster on all nodes.' '--yes	Do not ask for confirmation.'
        case 'cluster disable'
            printf '%s\n' '--all	Apply to all nodes.'
        case 'cluster edit'
            printf '%s\n' '--config	Operate only on the configuration section of the CIB.'
        case 'cluster enable'
            printf '%s\n' '--all	Apply to all nodes.'
        case 'cluster force-new'
            printf '%s\n' '--accept-loss	Discard any changes that exist only on the lost nodes.' '--yes	Do not ask for confirmation.'
        case 'cluster import'
            printf '%s\n' '--corosync_conf=	Also read the nodes from this corosync.conf.'
        case 'cluster rejoin'
            printf '%s\n' '--yes	Do not ask for confirmation.'
        case 'cluster setup'
            printf '%s\n' '--corosync_conf=	Write the configuration to this corosync.conf, without changing any node.' '--overwrite	Replace an existing corosync.conf.' '--no-cluster-uuid	Do not write a UUID into corosync.conf.' '--no-keys-sync	Accepted for compatibility with pcs. Nodes always get new keys.' '--start	Accepted for compatibility with pcs. The cluster always starts.' '--enable	Start the daemon at boot on all nodes.' '--keep	Do not roll back the nodes if setup fails.' '--profile=	The timing profile for failure detection: fast, standard, vm or wan.' '--cipher=	The cipher suite: default or fips. If any node is in FIPS mode, fips is selected automatically.' '--name=	Accepted for compatibility; has no effect.'
        case 'cluster start'
            printf '%s\n' '--all	Start all nodes.'
        case 'cluster stop'
            printf '%s\n' '--all	Stop all nodes.'
        case 'cluster takeover'
            printf '%s\n' '--corosync_conf=	Read the nodes from this corosync.conf.' '--yes	Do not ask for confirmation.'
        case 'cluster verify'
            printf '%s\n' '--full	List the checks that were run.'
        case 'config'
            printf '%s\n' '--output-format=	The output format: text, cmd or json.' '--show-secrets	Show passwords in clear text.'
        case 'config checkpoint'
            printf '%s\n' '--limit=	Show at most N entries.'
        case 'config checkpoint list'
            printf '%s\n' '--limit=	Show at most N entries.'
        case 'config checkpoint view'
            printf '%s\n' '--format=	The file format: crm, xml, cmd or json.' '--show-secrets	Show passwords in clear text.'
        case 'config convert'
            printf '%s\n' '--format=	The file format: crm, xml, cmd or json.'
        case 'config load'
            printf '%s\n' '--replace	Replace the whole configuration.' '--push	Same as --replace.' '--format=	The file format: crm, xml, cmd or json.'
        case 'config restore'
            printf '%s\n' '--local	Accepted for compatibility; has no effect.'
        case 'config save'
            printf '%s\n' '--format=	The file format: crm, xml, cmd or json.'
        case 'config show'
            printf '%s\n' '--output-format=	The output format: text, cmd or json.' '--show-secrets	Show passwords in clear text.'
        case 'constraint'
            printf '%s\n' '--full	Also show ids.' '--all	Include constraints whose rules have expired.' '--output-format=	The output format: text, cmd or json.'
        case 'constraint colocation'
            printf '%s\n' '--full	Also show ids.' '--output-format=	The output format: text, cmd or json.'
        case 'constraint colocation config'
            printf '%s\n' '--full	Also show ids.' '--output-format=	The output format: text, cmd or json.'
        case 'constraint config'
            printf '%s\n' '--full	Also show ids.' '--all	Include constraints whose rules have expired.' '--output-format=	The output format: text, cmd or json.'
        case 'constraint location'
            printf '%s\n' '--full	Also show ids.' '--all	Include constraints whose rules have expired.' '--output-format=	The output format: text, cmd or json.'
        case 'constraint location config'
            printf '%s\n' '--full	Also show ids.' '--all	Include constraints whose rules have expired.' '--output-format=	The output format: text, cmd or json.'
        case 'constraint location of'
            printf '%s\n' '--full	Also show ids.' '--all	Include constraints whose rules have expired.' '--output-format=	The output format: text, cmd or json.'
        case 'constraint order'
            printf '%s\n' '--full	Also show ids.' '--output-format=	The output format: text, cmd or json.'
        case 'constraint order config'
            printf '%s\n' '--full	Also show ids.' '--output-format=	The output format: text, cmd or json.'
        case 'constraint order of'
            printf '%s\n' '--full	Also show ids.' '--output-format=	The output format: text, cmd or json.'
        case 'constraint ticket'
            printf '%s\n' '--full	Also show ids.' '--output-format=	The output format: text, cmd or json.'
        case 'constraint ticket config'
            printf '%s\n' '--full	Also show ids.' '--output-format=	The output format: text, cmd or json.'
        case 'corosync'
            printf '%s\n' '--allow=	Also allow this user or group to connect.'
        case 'demo'
            printf '%s\n' '--nodes=	The number of nodes, from 3 to 9.' '--profile=	The timing profile: fast, standard, vm or wan.' '--json	Print one JSON object per line, ending with a summary.' '--keep	Keep the cluster running, so that you can experiment with it.' '--web	Show the demo in the web UI until you press Ctrl-C.'
        case 'dr'
            printf '%s\n' '--dr-conf=	The path to the file that records the recovery site.'
        case 'dr config'
            printf '%s\n' '--dr-conf=	The path to the file that records the recovery site.'
        case 'dr destroy'
            printf '%s\n' '--dr-conf=	The path to the file that records the recovery site.'
        case 'dr set-recovery-site'
            printf '%s\n' '--dr-conf=	The path to the file that records the recovery site.'
        case 'dr status'
            printf '%s\n' '--full	Also show ids and other details.' '--hide-inactive	Hide resources that are not running.' '--dr-conf=	The path to the file that records the recovery site.'
        case 'drill'
            printf '%s\n' '--yes	Do not ask for confirmation.' '--fence	Also fence each of the other nodes, one at a time.' '--node=	With --fence, fence only the specified node, and do not move any services first.'
        case 'group send'
            printf '%s\n' '--safe	Wait until all members have received the message.'
        case 'history'
            printf '%s\n' '--all	Show all kinds of events, even with --json or when the output is piped.' '--changes	Show only configuration changes.' '--since=	Show events since TIME, such as 2h, 18:30, today or 2026-12-24T18:30.' '--limit=	Show at most N entries.'
        case 'install-unit'
            printf '%s\n' '--remove	Stop the daemon and remove the installed files.' '--root=	Install under DIR, for building an image.' '--restart	Restart the daemon if it is running, but do not install anything.'
        case 'maintenance off'
            printf '%s\n' '--node=	Apply only to the specified node.' '--resource=	Apply only to the specified resource.'
        case 'maintenance on'
            printf '%s\n' '--for=	Turn off maintenance mode automatically after TIME.' '--node=	Apply only to the specified node.' '--resource=	Apply only to the specified resource.'
        case 'metrics'
            printf '%s\n' '--listen=	Serve the metrics over HTTP at this address.' '--output=	Write the metrics to this file atomically, instead of printing them.'
        case 'node attribute'
            printf '%s\n' '--name=	Show only this attribute.' '--output-format=	The output format: text, cmd or json.' '--show-secrets	Show passwords in clear text.'
        case 'node maintenance'
            printf '%s\n' '--all	Apply to all nodes.'
        case 'node rolling'
            printf '%s\n' '--reboot	Reboot after the command.'
        case 'node standby'
            printf '%s\n' '--all	Apply to all nodes.'
        case 'node unmaintenance'
            printf '%s\n' '--all	Apply to all nodes.'
        case 'node unstandby'
            printf '%s\n' '--all	Apply to all nodes.'
        case 'node utilization'
            printf '%s\n' '--name=	Show only this attribute.' '--output-format=	The output format: text, cmd or json.'
        case 'panic'
            printf '%s\n' '--file=	The file that contains the panic messages. The default is panic_file in pcsx.toml.' '--config=	The settings file. The default is /etc/pcsx/pcsx.toml.' '--force	Send the message even if this is not a crash kernel.'
        case 'postgresql promote'
            printf '%s\n' '--force	Promote the node, and accept the reported data loss.'
        case 'postgresql restart'
            printf '%s\n' '--node=	Restart only the server on the specified node.'
        case 'postgresql show'
            printf '%s\n' '--show-secrets	Show passwords in values and rules.'
        case 'property'
            printf '%s\n' '--all	Include the default values.' '--defaults	Show only the default values.' '--output-format=	The output format: text, cmd or json.' '--show-secrets	Show passwords in clear text.' '--full	Accepted for compatibility; has no effect.'
        case 'property config'
            printf '%s\n' '--all	Include the default values.' '--defaults	Show only the default values.' '--output-format=	The output format: text, cmd or json.' '--show-secrets	Show passwords in clear text.' '--full	Accepted for compatibility; has no effect.'
        case 'property defaults'
            printf '%s\n' '--full	Also show advanced properties.'
        case 'property describe'
            printf '%s\n' '--full	Also show advanced properties.' '--output-format=	The output format: text or json.'
        case 'quorum device add'
            printf '%s\n' '--corosync_conf=	Change this corosync.conf instead of the cluster.'
        case 'quorum device remove'
            printf '%s\n' '--corosync_conf=	Change this corosync.conf instead of the cluster.'
        case 'ra info'
            printf '%s\n' '--full	Also show advanced parameters.'
        case 'recipe run'
            printf '%s\n' '--plan	Show what would be done, without changing anything.'
        case 'report'
            printf '%s\n' '--from=	Include events since TIME.' '--to=	Include events until TIME.' '--unpacked	Write a directory instead of an archive.' '--redact=	Also hide the value of any setting whose entire name matches the regular expression PATTERN.'
        case 'resource'
            printf '%s\n' '--hide-inactive	Hide resources that are not running.' '--full	Accepted for compatibility; has no effect.'
        case 'resource ban'
            printf '%s\n' '--promoted	Apply to the promoted role only.' '--master	An alias for --promoted.'
        case 'resource bundle create'
            printf '%s\n' '--disabled	Create the bundle in the disabled state.'
        case 'resource bundle reset'
            printf '%s\n' '--disabled	Create the bundle in the disabled state.'
        case 'resource check remove'
            printf '%s\n' '--all	Remove all health checks.'
        case 'resource cleanup'
            printf '%s\n' '--node=	Clear failures only on the specified node.' '--strict	Do not affect the other members of the same group or clone.'
        case 'resource clear'
            printf '%s\n' '--promoted	Apply to the promoted role only.' '--master	An alias for --promoted.' '--expired	Remove only expired constraints.'
        case 'resource config'
            printf '%s\n' '--output-format=	The output format: text, cmd or json.' '--full	Accepted for compatibility; has no effect.' '--show-secrets	Show passwords in clear text.'
        case 'resource create'
            printf '%s\n' '--group=	Add the resource to this group.' '--before=	Place the resource before this group member.' '--after=	Place the resource after this group member.' '--disabled	Create the resource in the disabled state.' '--no-default-ops	Add only a monitor operation, instead of the agent\'s default operations.' '--agent-validation	Have the agent validate the parameters.' '--all	Accepted for compatibility; has no effect.'
        case 'resource debug-demote'
            printf '%s\n' '--full	Trace the commands that the agent\'s shell script runs.'
        case 'resource debug-monitor'
            printf '%s\n' '--full	Trace the commands that the agent\'s shell script runs.'
        case 'resource debug-promote'
            printf '%s\n' '--full	Trace the commands that the agent\'s shell script runs.'
        case 'resource debug-start'
            printf '%s\n' '--full	Trace the commands that the agent\'s shell script runs.'
        case 'resource debug-stop'
            printf '%s\n' '--full	Trace the commands that the agent\'s shell script runs.'
        case 'resource defaults'
            printf '%s\n' '--all	Include sets whose rules have expired.' '--full	Also show ids.' '--no-expire-check	Do not check whether rules have expired.' '--output-format=	The output format: text, cmd or json.'
        case 'resource defaults config'
            printf '%s\n' '--all	Include sets whose rules have expired.' '--full	Also show ids.' '--no-expire-check	Do not check whether rules have expired.' '--output-format=	The output format: text, cmd or json.'
        case 'resource describe'
            printf '%s\n' '--full	Also show advanced parameters.'
        case 'resource disable'
            printf '%s\n' '--safe	Fail if this would move or stop another resource.' '--no-strict	Allow other resources to move, but not to stop.' '--simulate	Show what would happen, without changing anything.' '--brief	Print only the ids of affected resources.'
        case 'resource failcount'
            printf '%s\n' '--full	Show each failed operation.'
        case 'resource failcount show'
            printf '%s\n' '--full	Show each failed operation.'
        case 'resource group add'
            printf '%s\n' '--before=	Place the resources before this group member.' '--after=	Place the resources after this group member.'
        case 'resource list'
            printf '%s\n' '--nodesc	Omit descriptions.'
        case 'resource manage'
            printf '%s\n' '--monitor	Also enable or disable the resource\'s monitor operations.'
        case 'resource move'
            printf '%s\n' '--promoted	Apply to the promoted role only.' '--master	An alias for --promoted.' '--strict	Fail if this would move or stop another resource.' '--autodelete	Accepted for compatibility; has no effect.' '--keep-constraint	Keep the constraint that moved the resource.'
        case 'resource move-with-constraint'
            printf '%s\n' '--promoted	Apply to the promoted role only.' '--master	An alias for --promoted.'
        case 'resource op defaults'
            printf '%s\n' '--all	Include sets whose rules have expired.' '--full	Also show ids.' '--no-expire-check	Do not check whether rules have expired.' '--output-format=	The output format: text, cmd or json.'
        case 'resource op defaults config'
            printf '%s\n' '--all	Include sets whose rules have expired.' '--full	Also show ids.' '--no-expire-check	Do not check whether rules have expired.' '--output-format=	The output format: text, cmd or json.'
        case 'resource refresh'
            printf '%s\n' '--node=	Clear failures only on the specified node.' '--strict	Do not affect the other members of the same group or clone.' '--full	Accepted for compatibility; has no effect.'
        case 'resource relations'
            printf '%s\n' '--full	Accepted for compatibility; has no effect.'
        case 'resource safe-disable'
            printf '%s\n' '--no-strict	Allow other resources to move, but not to stop.' '--simulate	Show what would happen, without changing anything.' '--brief	Print only the ids of affected resources.'
        case 'resource status'
            printf '%s\n' '--hide-inactive	Hide resources that are not running.' '--full	Accepted for compatibility; has no effect.'
        case 'resource unmanage'
            printf '%s\n' '--monitor	Also enable or disable the resource\'s monitor operations.'
        case 'resource update'
            printf '%s\n' '--agent-validation	Have the agent validate the parameters.'
        case 'rule check'
            printf '%s\n' '--at=	Evaluate the rule at TIME.' '--node=	Evaluate the rule for the specified node.'
        case 'rule next'
            printf '%s\n' '--at=	Evaluate the rule at TIME.' '--node=	Evaluate the rule for the specified node.'
        case 'sam'
            printf '%s\n' '--recovery=	The action to take after a failure: quit or restart.' '--quorum	Start the program only when the node has quorum, and treat loss of quorum as a failure.' '--store	Write the program\'s state to the key-value store, under runtime.process.PID.' '--health=	Require a health report from the program every S seconds.' '--warn=	The number of seconds to wait between SIGTERM and SIGKILL.'
        case 'shell'
            printf '%s\n' '--level=	Start the script at this level of the shell.'
        case 'simulate'
            printf '%s\n' '--xml-file=	Read the CIB from FILE (use - for stdin).' '--xml-pipe	Read the CIB from stdin.' '--live-check	Read the CIB of the running cluster.' '--run	Run the scheduler, and show the resulting actions.' '--simulate	Run the scheduler, and simulate the resulting actions.' '--in-place	Like -S, but write the result back to the file.' '--show-scores	Show the scores of resources on nodes.' '--show-utilization	Show the remaining capacity of each node.' '--show-attrs	Show node attributes.' '--show-failcounts	Show failures and fail counts.' '--quiet	Show only scores and errors.' '--save-graph=	Write the actions to FILE, as XML.' '--save-dotfile=	Write the action graph to FILE, in dot format.' '--graph=	Write the action graph to FILE. The extension (.svg, .dot or .xml) selects the format.' '--all-actions	With -D, also include actions that do not need to run.' '--save-input=	Save the CIB before the actions are simulated.' '--save-output=	Save the CIB after the actions have been simulated.' '--set-datetime=	Simulate the cluster at TIME (ISO 8601).' '--node-up=	Bring a node online.' '--node-down=	Take a node offline.' '--node-fail=	Simulate a node failure.' '--op-inject=	Inject an operation result, specified as RSC_TASK_MS@NODE=RC.' '--op-fail=	Simulate the failure of an operation, specified as RSC_TASK_MS@NODE=RC.' '--quorum=	Set whether the simulated cluster has quorum.' '--watchdog=	Set whether the simulated cluster has a watchdog.' '--ticket-grant=	Grant a ticket.' '--ticket-revoke=	Revoke a ticket.' '--ticket-standby=	Put a ticket in standby.' '--ticket-activate=	Take a ticket out of standby.' '--ticket=	Set a ticket to granted, revoked, standby or active.' '--attribute=	Set a node attribute.' '--cleanup=	Clear a resource\'s failures.' '--json	Print one JSON object.'
        case 'status'
            printf '%s\n' '--full	Show each resource with its agent and state.' '--hide-inactive	Hide resources that are not running.' '--by-node	Accepted for compatibility; has no effect.' '--check	Exit with status 0 (OK), 1 (warning), 2 (critical) or 3 (unknown).' '--quiet	With --check, print nothing.' '--watch	Update the status whenever it changes.'
        case 'status booth'
            printf '%s\n' '--full	Accepted for compatibility; has no effect.'
        case 'status cluster'
            printf '%s\n' '--full	Accepted for compatibility; has no effect.'
        case 'status cluster-wide'
            printf '%s\n' '--full	Show each resource with its agent and state.' '--hide-inactive	Hide resources that are not running.' '--by-node	Accepted for compatibility; has no effect.' '--check	Exit with status 0 (OK), 1 (warning), 2 (critical) or 3 (unknown).' '--quiet	With --check, print nothing.' '--watch	Update the status whenever it changes.'
        case 'status corosync'
            printf '%s\n' '--full	Accepted for compatibility; has no effect.'
        case 'status nodes'
            printf '%s\n' '--full	Accepted for compatibility; has no effect.'
        case 'status qdevice'
            printf '%s\n' '--full	Accepted for compatibility; has no effect.'
        case 'status query'
            printf '%s\n' '--quiet	Print nothing, and report the result in the exit status.'
        case 'status quorum'
            printf '%s\n' '--full	Accepted for compatibility; has no effect.'
        case 'status resources'
            printf '%s\n' '--hide-inactive	Hide resources that are not running.' '--full	Accepted for compatibility; has no effect.'
        case 'status tickets'
            printf '%s\n' '--full	Accepted for compatibility; has no effect.'
        case 'stonith'
            printf '%s\n' '--hide-inactive	Hide resources that are not running.' '--full	Accepted for compatibility; has no effect.'
        case 'stonith cleanup'
            printf '%s\n' '--node=	Clear failures only on the specified node.' '--strict	Do not affect the other members of the same group or clone.'
        case 'stonith config'
            printf '%s\n' '--output-format=	The output format: text, cmd or json.' '--full	Accepted for compatibility; has no effect.' '--show-secrets	Show passwords in clear text.'
        case 'stonith create'
            printf '%s\n' '--group=	Add the device to this group.' '--before=	Place the device before this group member.' '--after=	Place the device after this group member.' '--disabled	Create the device in the disabled state.' '--no-default-ops	Add only a monitor operation, instead of the agent\'s default operations.' '--agent-validation	Have the agent validate the parameters.' '--no-test	Accepted for compatibility; has no effect.'
        case 'stonith defaults'
            printf '%s\n' '--all	Include sets whose rules have expired.' '--full	Also show ids.' '--no-expire-check	Do not check whether rules have expired.' '--output-format=	The output format: text, cmd or json.'
        case 'stonith defaults config'
            printf '%s\n' '--all	Include sets whose rules have expired.' '--full	Also show ids.' '--no-expire-check	Do not check whether rules have expired.' '--output-format=	The output format: text, cmd or json.'
        case 'stonith describe'
            printf '%s\n' '--full	Also show advanced parameters.'
        case 'stonith failcount'
            printf '%s\n' '--full	Show each failed operation.'
        case 'stonith failcount show'
            printf '%s\n' '--full	Show each failed operation.'
        case 'stonith fence'
            printf '%s\n' '--off	Power the node off instead of rebooting it.'
        case 'stonith level'
            printf '%s\n' '--output-format=	The output format: text, cmd or json.' '--full	Accepted for compatibility; has no effect.'
        case 'stonith level config'
            printf '%s\n' '--output-format=	The output format: text, cmd or json.' '--full	Accepted for compatibility; has no effect.'
        case 'stonith list'
            printf '%s\n' '--nodesc	Omit descriptions.'
        case 'stonith op defaults'
            printf '%s\n' '--all	Include sets whose rules have expired.' '--full	Also show ids.' '--no-expire-check	Do not check whether rules have expired.' '--output-format=	The output format: text, cmd or json.'
        case 'stonith op defaults config'
            printf '%s\n' '--all	Include sets whose rules have expired.' '--full	Also show ids.' '--no-expire-check	Do not check whether rules have expired.' '--output-format=	The output format: text, cmd or json.'
        case 'stonith refresh'
            printf '%s\n' '--node=	Clear failures only on the specified node.' '--strict	Do not affect the other members of the same group or clone.'
        case 'stonith sbd device setup'
            printf '%s\n' '--yes	Do not ask for confirmation.'
        case 'stonith sbd enable'
            printf '%s\n' '--no-watchdog-validation	Accepted for compatibility; has no effect.'
        case 'stonith sbd status'
            printf '%s\n' '--full	Also show the disk headers.'
        case 'stonith status'
            printf '%s\n' '--hide-inactive	Hide resources that are not running.' '--full	Accepted for compatibility; has no effect.'
        case 'stonith update'
            printf '%s\n' '--agent-validation	Have the agent validate the parameters.'
        case 'store watch'
            printf '%s\n' '--revision=	Show changes after revision R.'
        case 'tag'
            printf '%s\n' '--output-format=	The output format: text, cmd or json.'
        case 'tag config'
            printf '%s\n' '--output-format=	The output format: text, cmd or json.'
        case 'tag update'
            printf '%s\n' '--before=	Place the new ids before this id.' '--after=	Place the new ids after this id.'
        case 'transition graph'
            printf '%s\n' '--format=	The output format: svg, dot or xml.'
        case 'transition list'
            printf '%s\n' '--limit=	Show at most N entries.'
        case 'transition show'
            printf '%s\n' '--full	Also explain the resources that did not change.'
        case 'vm show'
            printf '%s\n' '--show-secrets	Show passwords in clear text.'
        case 'web'
            printf '%s\n' '--listen=	Listen on this address instead of 127.0.0.1:5480. Remote connections use TLS.' '--read-only	Do not allow changes.' '--wall	Serve a read-only wall display with a permanent link.'
        case 'why'
            printf '%s\n' '--on=	Limit the explanation to the specified node.' '--fenced=	Explain why the specified node was or was not fenced.' '--moved=	Explain why the resource moved or is moving.' '--failed=	Show the failed operations of the resource, or of all resources.' '--transition=	Explain an earlier transition, specified by its number.' '--at=	Explain the state at this time (ISO 8601).' '--json	Print one JSON object.'
    end
end

function __pcsx_kinds
    switch "$argv"
        case 'acl group create'
            printf '%s\n' 'role'
        case 'acl permission add'
            printf '%s\n' 'role'
        case 'acl permission delete'
            printf '%s\n' 'permission'
        case 'acl role assign'
            printf '%s\n' 'role'
        case 'acl role delete'
            printf '%s\n' 'role'
        case 'acl role unassign'
            printf '%s\n' 'role'
        case 'acl user create'
            printf '%s\n' 'role'
        case 'agent describe'
            printf '%s\n' 'reply'
        case 'agent validate'
            printf '%s\n' 'reply'
        case 'alert delete'
            printf '%s\n' 'alert'
        case 'alert recipient add'
            printf '%s\n' 'alert'
        case 'alert recipient delete'
            printf '%s\n' 'recipient'
        case 'alert recipient update'
            printf '%s\n' 'recipient'
        case 'alert test'
            printf '%s\n' 'alert'
        case 'alert update'
            printf '%s\n' 'alert'
        case 'booth'
            printf '%s\n' 'node'
        case 'booth config'
            printf '%s\n' 'node'
        case 'cluster disable'
            printf '%s\n' 'node'
        case 'cluster enable'
            printf '%s\n' 'node'
        case 'cluster force-new'
            printf '%s\n' 'node'
        case 'cluster node add'
            printf '%s\n' 'node'
        case 'cluster node add-guest'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'node' 'primitive'
        case 'cluster node add-remote'
            printf '%s\n' 'node'
        case 'cluster node clear'
            printf '%s\n' 'node'
        case 'cluster node delete-guest'
            printf '%s\n' 'node'
        case 'cluster node delete-remote'
            printf '%s\n' 'node'
        case 'cluster node remove'
            printf '%s\n' 'node'
        case 'cluster node rename'
            printf '%s\n' 'node'
        case 'cluster nodekey rotate'
            printf '%s\n' 'node'
        case 'cluster restart'
            printf '%s\n' 'node'
        case 'cluster setup'
            printf '%s\n' 'node'
        case 'cluster start'
            printf '%s\n' 'node'
        case 'cluster stop'
            printf '%s\n' 'node'
        case 'configure acl_group'
            printf '%s\n' 'role'
        case 'configure acl_target'
            printf '%s\n' 'role'
        case 'configure alert'
            printf '%s\n' 'reply'
        case 'configure bundle'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive' 'reply'
        case 'configure clone'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive' 'reply'
        case 'configure colocation'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'configure default-timeouts'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'configure delete'
            printf '%s\n' 'alert' 'bundle' 'clone' 'colocation' 'device' 'group' 'location' 'node' 'order' 'primitive' 'role' 'set' 'tag' 'template' 'ticket' 'user' 'usergroup'
        case 'configure edit'
            printf '%s\n' 'alert' 'bundle' 'clone' 'colocation' 'device' 'group' 'location' 'node' 'order' 'primitive' 'role' 'set' 'tag' 'template' 'ticket' 'user' 'usergroup'
        case 'configure fencing_topology'
            printf '%s\n' 'device' 'node'
        case 'configure filter'
            printf '%s\n' 'alert' 'bundle' 'clone' 'colocation' 'device' 'group' 'location' 'node' 'order' 'primitive' 'role' 'set' 'tag' 'template' 'ticket' 'user' 'usergroup'
        case 'configure group'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive' 'reply'
        case 'configure location'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'node' 'primitive'
        case 'configure modgroup'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'configure monitor'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'configure op_defaults'
            printf '%s\n' 'reply'
        case 'configure order'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'configure primitive'
            printf '%s\n' 'reply'
        case 'configure property'
            printf '%s\n' 'reply'
        case 'configure rename'
            printf '%s\n' 'alert' 'bundle' 'clone' 'colocation' 'device' 'group' 'location' 'node' 'order' 'primitive' 'role' 'set' 'tag' 'template' 'ticket' 'user' 'usergroup'
        case 'configure rsc_defaults'
            printf '%s\n' 'reply'
        case 'configure rsc_template'
            printf '%s\n' 'reply'
        case 'configure rsc_ticket'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'configure save'
            printf '%s\n' 'alert' 'bundle' 'clone' 'colocation' 'device' 'group' 'location' 'node' 'order' 'primitive' 'role' 'set' 'tag' 'template' 'ticket' 'user' 'usergroup'
        case 'configure show'
            printf '%s\n' 'alert' 'bundle' 'clone' 'colocation' 'device' 'group' 'location' 'node' 'order' 'primitive' 'role' 'set' 'tag' 'template' 'ticket' 'user' 'usergroup'
        case 'configure tag'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'constraint colocation add'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive' 'reply'
        case 'constraint colocation delete'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'constraint colocation set'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'constraint delete'
            printf '%s\n' 'colocation' 'location' 'order' 'ticket'
        case 'constraint location'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'node' 'primitive'
        case 'constraint location add'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'node' 'primitive'
        case 'constraint location config'
            printf '%s\n' 'colocation' 'location' 'node' 'order' 'ticket'
        case 'constraint location delete'
            printf '%s\n' 'colocation' 'location' 'order' 'ticket'
        case 'constraint location of'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'node' 'primitive'
        case 'constraint order'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'constraint order delete'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'constraint order of'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'constraint order set'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'constraint ref'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'constraint rule add'
            printf '%s\n' 'colocation' 'location' 'order' 'ticket'
        case 'constraint rule delete'
            printf '%s\n' 'rule'
        case 'constraint ticket add'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'constraint ticket delete'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'constraint ticket set'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'demo'
            printf '%s\n' 'reply'
        case 'dr set-recovery-site'
            printf '%s\n' 'node'
        case 'explain'
            printf '%s\n' 'reply'
        case 'group send'
            printf '%s\n' 'group'
        case 'group watch'
            printf '%s\n' 'group'
        case 'history'
            printf '%s\n' 'reply'
        case 'host auth'
            printf '%s\n' 'node'
        case 'host deauth'
            printf '%s\n' 'node'
        case 'logs'
            printf '%s\n' 'node'
        case 'node attribute'
            printf '%s\n' 'node'
        case 'node drain'
            printf '%s\n' 'node'
        case 'node maintenance'
            printf '%s\n' 'node'
        case 'node rolling-release'
            printf '%s\n' 'node'
        case 'node standby'
            printf '%s\n' 'node'
        case 'node unmaintenance'
            printf '%s\n' 'node'
        case 'node unstandby'
            printf '%s\n' 'node'
        case 'node utilization'
            printf '%s\n' 'node'
        case 'pcsd status'
            printf '%s\n' 'node'
        case 'postgresql promote'
            printf '%s\n' 'node'
        case 'postgresql reinit'
            printf '%s\n' 'node'
        case 'postgresql rejoin'
            printf '%s\n' 'node'
        case 'property set'
            printf '%s\n' 'reply'
        case 'quorum device add'
            printf '%s\n' 'reply'
        case 'quorum simulate'
            printf '%s\n' 'node'
        case 'ra info'
            printf '%s\n' 'reply'
        case 'ra providers'
            printf '%s\n' 'reply'
        case 'ra validate'
            printf '%s\n' 'reply'
        case 'recipe'
            printf '%s\n' 'reply'
        case 'recipe list'
            printf '%s\n' 'reply'
        case 'recipe run'
            printf '%s\n' 'reply'
        case 'recipe show'
            printf '%s\n' 'reply'
        case 'redo'
            printf '%s\n' 'reply'
        case 'resource'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'resource agent validate'
            printf '%s\n' 'reply'
        case 'resource ban'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'node' 'primitive'
        case 'resource bundle reset'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'resource bundle update'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'resource check'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'resource check add'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'resource check list'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'resource check remove'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'resource check run'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'resource cleanup'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'resource clear'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'node' 'primitive'
        case 'resource clone'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'resource config'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'resource create'
            printf '%s\n' 'reply'
        case 'resource debug-demote'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'resource debug-monitor'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'resource debug-promote'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'resource debug-start'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'resource debug-stop'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'resource defaults'
            printf '%s\n' 'reply'
        case 'resource defaults config'
            printf '%s\n' 'reply'
        case 'resource defaults set create'
            printf '%s\n' 'reply'
        case 'resource defaults set delete'
            printf '%s\n' 'set'
        case 'resource defaults set update'
            printf '%s\n' 'reply' 'set'
        case 'resource defaults update'
            printf '%s\n' 'reply'
        case 'resource delete'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'resource demote'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'resource describe'
            printf '%s\n' 'reply'
        case 'resource description'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'resource disable'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'resource enable'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'resource failcount'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'resource failcount reset'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'resource failcount set'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'node' 'primitive'
        case 'resource failcount show'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'resource group add'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'resource group delete'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'resource manage'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'resource meta'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive' 'reply'
        case 'resource move'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'node' 'primitive'
        case 'resource move-with-constraint'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'node' 'primitive'
        case 'resource op add'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive' 'reply'
        case 'resource op defaults'
            printf '%s\n' 'reply'
        case 'resource op defaults config'
            printf '%s\n' 'reply'
        case 'resource op defaults set create'
            printf '%s\n' 'reply'
        case 'resource op defaults set delete'
            printf '%s\n' 'set'
        case 'resource op defaults set update'
            printf '%s\n' 'reply' 'set'
        case 'resource op defaults update'
            printf '%s\n' 'reply'
        case 'resource op delete'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'operation' 'primitive'
        case 'resource promotable'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'resource promote'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'resource refresh'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'resource relations'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'resource relocate dry-run'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'resource relocate run'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'resource restart'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'node' 'primitive'
        case 'resource safe-disable'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'resource status'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'resource timing'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'resource trace'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'resource trace on'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'resource trace show'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'resource unclone'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'resource ungroup'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'resource unmanage'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'resource untrace'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'resource update'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive' 'reply'
        case 'resource utilization'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'resource validate'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'status'
            printf '%s\n' 'node'
        case 'status cluster-wide'
            printf '%s\n' 'node'
        case 'status pcsd'
            printf '%s\n' 'node'
        case 'stonith'
            printf '%s\n' 'device'
        case 'stonith cleanup'
            printf '%s\n' 'device'
        case 'stonith config'
            printf '%s\n' 'device'
        case 'stonith confirm'
            printf '%s\n' 'node'
        case 'stonith create'
            printf '%s\n' 'reply'
        case 'stonith defaults'
            printf '%s\n' 'reply'
        case 'stonith defaults config'
            printf '%s\n' 'reply'
        case 'stonith defaults set create'
            printf '%s\n' 'reply'
        case 'stonith defaults set delete'
            printf '%s\n' 'set'
        case 'stonith defaults set update'
            printf '%s\n' 'reply' 'set'
        case 'stonith defaults update'
            printf '%s\n' 'reply'
        case 'stonith delete'
            printf '%s\n' 'device'
        case 'stonith describe'
            printf '%s\n' 'reply'
        case 'stonith description'
            printf '%s\n' 'device'
        case 'stonith disable'
            printf '%s\n' 'device'
        case 'stonith enable'
            printf '%s\n' 'device'
        case 'stonith failcount'
            printf '%s\n' 'device'
        case 'stonith failcount reset'
            printf '%s\n' 'device'
        case 'stonith failcount set'
            printf '%s\n' 'device' 'node'
        case 'stonith failcount show'
            printf '%s\n' 'device'
        case 'stonith fence'
            printf '%s\n' 'node'
        case 'stonith history'
            printf '%s\n' 'node'
        case 'stonith history cleanup'
            printf '%s\n' 'node'
        case 'stonith history show'
            printf '%s\n' 'node'
        case 'stonith level add'
            printf '%s\n' 'device' 'node'
        case 'stonith level clear'
            printf '%s\n' 'device' 'node'
        case 'stonith level delete'
            printf '%s\n' 'device' 'node'
        case 'stonith meta'
            printf '%s\n' 'device' 'reply'
        case 'stonith op add'
            printf '%s\n' 'device' 'reply'
        case 'stonith op defaults'
            printf '%s\n' 'reply'
        case 'stonith op defaults config'
            printf '%s\n' 'reply'
        case 'stonith op defaults set create'
            printf '%s\n' 'reply'
        case 'stonith op defaults set delete'
            printf '%s\n' 'set'
        case 'stonith op defaults set update'
            printf '%s\n' 'reply' 'set'
        case 'stonith op defaults update'
            printf '%s\n' 'reply'
        case 'stonith op delete'
            printf '%s\n' 'device' 'operation'
        case 'stonith refresh'
            printf '%s\n' 'device'
        case 'stonith sbd device message'
            printf '%s\n' 'node'
        case 'stonith status'
            printf '%s\n' 'device'
        case 'stonith test'
            printf '%s\n' 'device'
        case 'stonith update'
            printf '%s\n' 'device' 'reply'
        case 'stonith update-scsi-devices'
            printf '%s\n' 'device'
        case 'tag'
            printf '%s\n' 'tag'
        case 'tag config'
            printf '%s\n' 'tag'
        case 'tag create'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive'
        case 'tag delete'
            printf '%s\n' 'tag'
        case 'tag update'
            printf '%s\n' 'bundle' 'clone' 'device' 'group' 'primitive' 'tag'
        case 'undo'
            printf '%s\n' 'reply'
        case 'why'
            printf '%s\n' 'reply'
    end
end

function __pcsx_is
    switch "$argv"
        case ''
            printf '%s\n' closed
        case 'acl'
            printf '%s\n' open
        case 'acl can'
            printf '%s\n' open
        case 'acl config'
            printf '%s\n' open
        case 'acl disable'
            printf '%s\n' open
        case 'acl enable'
            printf '%s\n' open
        case 'acl group'
            printf '%s\n' closed
        case 'acl group create'
            printf '%s\n' open
        case 'acl group delete'
            printf '%s\n' open
        case 'acl permission'
            printf '%s\n' closed
        case 'acl permission add'
            printf '%s\n' open
        case 'acl permission delete'
            printf '%s\n' open
        case 'acl role'
            printf '%s\n' closed
        case 'acl role assign'
            printf '%s\n' open
        case 'acl role create'
            printf '%s\n' open
        case 'acl role delete'
            printf '%s\n' open
        case 'acl role unassign'
            printf '%s\n' open
        case 'acl user'
            printf '%s\n' closed
        case 'acl user create'
            printf '%s\n' open
        case 'acl user delete'
            printf '%s\n' open
        case 'agent'
            printf '%s\n' closed
        case 'agent describe'
            printf '%s\n' open
        case 'agent list'
            printf '%s\n' open
        case 'agent validate'
            printf '%s\n' open
        case 'alert'
            printf '%s\n' open
        case 'alert config'
            printf '%s\n' open
        case 'alert create'
            printf '%s\n' open
        case 'alert delete'
            printf '%s\n' open
        case 'alert recipient'
            printf '%s\n' closed
        case 'alert recipient add'
            printf '%s\n' open
        case 'alert recipient delete'
            printf '%s\n' open
        case 'alert recipient update'
            printf '%s\n' open
        case 'alert test'
            printf '%s\n' open
        case 'alert update'
            printf '%s\n' open
        case 'apply'
            printf '%s\n' open
        case 'booth'
            printf '%s\n' open
        case 'booth config'
            printf '%s\n' open
        case 'booth create'
            printf '%s\n' open
        case 'booth delete'
            printf '%s\n' open
        case 'booth destroy'
            printf '%s\n' open
        case 'booth setup'
            printf '%s\n' open
        case 'booth ticket'
            printf '%s\n' closed
        case 'booth ticket add'
            printf '%s\n' open
        case 'booth ticket cleanup'
            printf '%s\n' open
        case 'booth ticket delete'
            printf '%s\n' open
        case 'booth ticket standby'
            printf '%s\n' open
        case 'cib'
            printf '%s\n' open
        case 'cib commit'
            printf '%s\n' open
        case 'cib delete'
            printf '%s\n' open
        case 'cib diff'
            printf '%s\n' open
        case 'cib element'
            printf '%s\n' closed
        case 'cib element description'
            printf '%s\n' open
        case 'cib import'
            printf '%s\n' open
        case 'cib list'
            printf '%s\n' open
        case 'cib new'
            printf '%s\n' open
        case 'cib reset'
            printf '%s\n' open
        case 'cib use'
            printf '%s\n' open
        case 'client'
            printf '%s\n' closed
        case 'client local-auth'
            printf '%s\n' open
        case 'cluster'
            printf '%s\n' closed
        case 'cluster accept'
            printf '%s\n' open
        case 'cluster authkey'
            printf '%s\n' open
        case 'cluster authkey rotate'
            printf '%s\n' open
        case 'cluster authkey status'
            printf '%s\n' open
        case 'cluster check'
            printf '%s\n' open
        case 'cluster cib'
            printf '%s\n' open
        case 'cluster cib-push'
            printf '%s\n' open
        case 'cluster cib-upgrade'
            printf '%s\n' open
        case 'cluster cipher'
            printf '%s\n' open
        case 'cluster cipher set'
            printf '%s\n' open
        case 'cluster cipher status'
            printf '%s\n' open
        case 'cluster config'
            printf '%s\n' open
        case 'cluster config show'
            printf '%s\n' open
        case 'cluster config update'
            printf '%s\n' open
        case 'cluster config uuid'
            printf '%s\n' closed
        case 'cluster config uuid generate'
            printf '%s\n' open
        case 'cluster destroy'
            printf '%s\n' open
        case 'cluster disable'
            printf '%s\n' open
        case 'cluster discover'
            printf '%s\n' open
        case 'cluster edit'
            printf '%s\n' open
        case 'cluster enable'
            printf '%s\n' open
        case 'cluster force-new'
            printf '%s\n' open
        case 'cluster import'
            printf '%s\n' open
        case 'cluster info'
            printf '%s\n' open
        case 'cluster join'
            printf '%s\n' open
        case 'cluster link'
            printf '%s\n' open
        case 'cluster link add'
            printf '%s\n' open
        case 'cluster link remove'
            printf '%s\n' open
        case 'cluster link status'
            printf '%s\n' open
        case 'cluster link update'
            printf '%s\n' open
        case 'cluster node'
            printf '%s\n' closed
        case 'cluster node add'
            printf '%s\n' open
        case 'cluster node add-guest'
            printf '%s\n' open
        case 'cluster node add-remote'
            printf '%s\n' open
        case 'cluster node clear'
            printf '%s\n' open
        case 'cluster node delete-guest'
            printf '%s\n' open
        case 'cluster node delete-remote'
            printf '%s\n' open
        case 'cluster node remove'
            printf '%s\n' open
        case 'cluster node rename'
            printf '%s\n' open
        case 'cluster nodekey'
            printf '%s\n' closed
        case 'cluster nodekey rotate'
            printf '%s\n' open
        case 'cluster rejoin'
            printf '%s\n' open
        case 'cluster rename'
            printf '%s\n' open
        case 'cluster restart'
            printf '%s\n' open
        case 'cluster setup'
            printf '%s\n' open
        case 'cluster start'
            printf '%s\n' open
        case 'cluster status'
            printf '%s\n' open
        case 'cluster stop'
            printf '%s\n' open
        case 'cluster takeover'
            printf '%s\n' open
        case 'cluster token'
            printf '%s\n' open
        case 'cluster verify'
            printf '%s\n' open
        case 'compat'
            printf '%s\n' closed
        case 'compat install'
            printf '%s\n' open
        case 'compat remove'
            printf '%s\n' open
        case 'completion'
            printf '%s\n' open
        case 'config'
            printf '%s\n' open
        case 'config backup'
            printf '%s\n' open
        case 'config checkpoint'
            printf '%s\n' open
        case 'config checkpoint diff'
            printf '%s\n' open
        case 'config checkpoint list'
            printf '%s\n' open
        case 'config checkpoint restore'
            printf '%s\n' open
        case 'config checkpoint view'
            printf '%s\n' open
        case 'config convert'
            printf '%s\n' open
        case 'config diff'
            printf '%s\n' open
        case 'config graph'
            printf '%s\n' open
        case 'config keep'
            printf '%s\n' open
        case 'config load'
            printf '%s\n' open
        case 'config restore'
            printf '%s\n' open
        case 'config save'
            printf '%s\n' open
        case 'config show'
            printf '%s\n' open
        case 'configure'
            printf '%s\n' closed
        case 'configure acl_group'
            printf '%s\n' open
        case 'configure acl_target'
            printf '%s\n' open
        case 'configure alert'
            printf '%s\n' open
        case 'configure bundle'
            printf '%s\n' open
        case 'configure clone'
            printf '%s\n' open
        case 'configure colocation'
            printf '%s\n' open
        case 'configure commit'
            printf '%s\n' open
        case 'configure default-timeouts'
            printf '%s\n' open
        case 'configure delete'
            printf '%s\n' open
        case 'configure diff'
            printf '%s\n' open
        case 'configure edit'
            printf '%s\n' open
        case 'configure erase'
            printf '%s\n' open
        case 'configure fencing_topology'
            printf '%s\n' open
        case 'configure filter'
            printf '%s\n' open
        case 'configure get-property'
            printf '%s\n' open
        case 'configure graph'
            printf '%s\n' open
        case 'configure group'
            printf '%s\n' open
        case 'configure load'
            printf '%s\n' open
        case 'configure location'
            printf '%s\n' open
        case 'configure merge'
            printf '%s\n' open
        case 'configure modgroup'
            printf '%s\n' open
        case 'configure monitor'
            printf '%s\n' open
        case 'configure node'
            printf '%s\n' open
        case 'configure op_defaults'
            printf '%s\n' open
        case 'configure order'
            printf '%s\n' open
        case 'configure primitive'
            printf '%s\n' open
        case 'configure property'
            printf '%s\n' open
        case 'configure refresh'
            printf '%s\n' open
        case 'configure rename'
            printf '%s\n' open
        case 'configure role'
            printf '%s\n' open
        case 'configure rsc_defaults'
            printf '%s\n' open
        case 'configure rsc_template'
            printf '%s\n' open
        case 'configure rsc_ticket'
            printf '%s\n' open
        case 'configure save'
            printf '%s\n' open
        case 'configure schema'
            printf '%s\n' open
        case 'configure set'
            printf '%s\n' open
        case 'configure show'
            printf '%s\n' open
        case 'configure tag'
            printf '%s\n' open
        case 'configure verify'
            printf '%s\n' open
        case 'configure xml'
            printf '%s\n' open
        case 'confirm'
            printf '%s\n' open
        case 'constraint'
            printf '%s\n' open
        case 'constraint colocation'
            printf '%s\n' open
        case 'constraint colocation add'
            printf '%s\n' open
        case 'constraint colocation config'
            printf '%s\n' open
        case 'constraint colocation delete'
            printf '%s\n' open
        case 'constraint colocation set'
            printf '%s\n' open
        case 'constraint config'
            printf '%s\n' open
        case 'constraint delete'
            printf '%s\n' open
        case 'constraint location'
            printf '%s\n' open
        case 'constraint location add'
            printf '%s\n' open
        case 'constraint location config'
            printf '%s\n' open
        case 'constraint location delete'
            printf '%s\n' open
        case 'constraint location of'
            printf '%s\n' open
        case 'constraint order'
            printf '%s\n' open
        case 'constraint order config'
            printf '%s\n' open
        case 'constraint order delete'
            printf '%s\n' open
        case 'constraint order of'
            printf '%s\n' open
        case 'constraint order set'
            printf '%s\n' open
        case 'constraint ref'
            printf '%s\n' open
        case 'constraint rule'
            printf '%s\n' closed
        case 'constraint rule add'
            printf '%s\n' open
        case 'constraint rule delete'
            printf '%s\n' open
        case 'constraint ticket'
            printf '%s\n' open
        case 'constraint ticket add'
            printf '%s\n' open
        case 'constraint ticket config'
            printf '%s\n' open
        case 'constraint ticket delete'
            printf '%s\n' open
        case 'constraint ticket set'
            printf '%s\n' open
        case 'corosync'
            printf '%s\n' open
        case 'daemon'
            printf '%s\n' open
        case 'demo'
            printf '%s\n' open
        case 'diff'
            printf '%s\n' open
        case 'dr'
            printf '%s\n' open
        case 'dr config'
            printf '%s\n' open
        case 'dr destroy'
            printf '%s\n' open
        case 'dr set-recovery-site'
            printf '%s\n' open
        case 'dr status'
            printf '%s\n' open
        case 'drill'
            printf '%s\n' open
        case 'explain'
            printf '%s\n' open
        case 'group'
            printf '%s\n' open
        case 'group list'
            printf '%s\n' open
        case 'group send'
            printf '%s\n' open
        case 'group watch'
            printf '%s\n' open
        case 'history'
            printf '%s\n' open
        case 'host'
            printf '%s\n' closed
        case 'host auth'
            printf '%s\n' open
        case 'host deauth'
            printf '%s\n' open
        case 'install-unit'
            printf '%s\n' open
        case 'lock'
            printf '%s\n' open
        case 'lock acquire'
            printf '%s\n' open
        case 'lock list'
            printf '%s\n' open
        case 'lock release'
            printf '%s\n' open
        case 'lock run'
            printf '%s\n' open
        case 'logs'
            printf '%s\n' open
        case 'maintenance'
            printf '%s\n' open
        case 'maintenance off'
            printf '%s\n' open
        case 'maintenance on'
            printf '%s\n' open
        case 'maintenance status'
            printf '%s\n' open
        case 'metrics'
            printf '%s\n' open
        case 'monitor'
            printf '%s\n' open
        case 'node'
            printf '%s\n' closed
        case 'node attribute'
            printf '%s\n' open
        case 'node drain'
            printf '%s\n' open
        case 'node maintenance'
            printf '%s\n' open
        case 'node rolling'
            printf '%s\n' open
        case 'node rolling-release'
            printf '%s\n' open
        case 'node rolling-resume'
            printf '%s\n' open
        case 'node standby'
            printf '%s\n' open
        case 'node unmaintenance'
            printf '%s\n' open
        case 'node unstandby'
            printf '%s\n' open
        case 'node utilization'
            printf '%s\n' open
        case 'panic'
            printf '%s\n' open
        case 'pcsd'
            printf '%s\n' closed
        case 'pcsd status'
            printf '%s\n' open
        case 'postgresql'
            printf '%s\n' open
        case 'postgresql hba'
            printf '%s\n' closed
        case 'postgresql hba add'
            printf '%s\n' open
        case 'postgresql hba delete'
            printf '%s\n' open
        case 'postgresql hba set'
            printf '%s\n' open
        case 'postgresql promote'
            printf '%s\n' open
        case 'postgresql reinit'
            printf '%s\n' open
        case 'postgresql rejoin'
            printf '%s\n' open
        case 'postgresql restart'
            printf '%s\n' open
        case 'postgresql set'
            printf '%s\n' open
        case 'postgresql show'
            printf '%s\n' open
        case 'postgresql status'
            printf '%s\n' open
        case 'property'
            printf '%s\n' open
        case 'property config'
            printf '%s\n' open
        case 'property defaults'
            printf '%s\n' open
        case 'property describe'
            printf '%s\n' open
        case 'property set'
            printf '%s\n' open
        case 'property unset'
            printf '%s\n' open
        case 'qdevice'
            printf '%s\n' closed
        case 'quorum'
            printf '%s\n' open
        case 'quorum config'
            printf '%s\n' open
        case 'quorum device'
            printf '%s\n' open
        case 'quorum device add'
            printf '%s\n' open
        case 'quorum device remove'
            printf '%s\n' open
        case 'quorum device status'
            printf '%s\n' open
        case 'quorum expected-votes'
            printf '%s\n' open
        case 'quorum explain'
            printf '%s\n' open
        case 'quorum simulate'
            printf '%s\n' open
        case 'quorum status'
            printf '%s\n' open
        case 'quorum unblock'
            printf '%s\n' open
        case 'quorum update'
            printf '%s\n' open
        case 'quorum witness'
            printf '%s\n' open
        case 'quorum witness add'
            printf '%s\n' open
        case 'quorum witness remove'
            printf '%s\n' open
        case 'quorum witness status'
            printf '%s\n' open
        case 'ra'
            printf '%s\n' closed
        case 'ra classes'
            printf '%s\n' open
        case 'ra info'
            printf '%s\n' open
        case 'ra list'
            printf '%s\n' open
        case 'ra providers'
            printf '%s\n' open
        case 'ra validate'
            printf '%s\n' open
        case 'recipe'
            printf '%s\n' open
        case 'recipe list'
            printf '%s\n' open
        case 'recipe run'
            printf '%s\n' open
        case 'recipe show'
            printf '%s\n' open
        case 'redo'
            printf '%s\n' open
        case 'report'
            printf '%s\n' open
        case 'resource'
            printf '%s\n' open
        case 'resource agent'
            printf '%s\n' closed
        case 'resource agent validate'
            printf '%s\n' open
        case 'resource agents'
            printf '%s\n' open
        case 'resource ban'
            printf '%s\n' open
        case 'resource bundle'
            printf '%s\n' closed
        case 'resource bundle create'
            printf '%s\n' open
        case 'resource bundle reset'
            printf '%s\n' open
        case 'resource bundle update'
            printf '%s\n' open
        case 'resource check'
            printf '%s\n' open
        case 'resource check add'
            printf '%s\n' open
        case 'resource check list'
            printf '%s\n' open
        case 'resource check remove'
            printf '%s\n' open
        case 'resource check run'
            printf '%s\n' open
        case 'resource cleanup'
            printf '%s\n' open
        case 'resource clear'
            printf '%s\n' open
        case 'resource clone'
            printf '%s\n' open
        case 'resource config'
            printf '%s\n' open
        case 'resource create'
            printf '%s\n' open
        case 'resource debug-demote'
            printf '%s\n' open
        case 'resource debug-monitor'
            printf '%s\n' open
        case 'resource debug-promote'
            printf '%s\n' open
        case 'resource debug-start'
            printf '%s\n' open
        case 'resource debug-stop'
            printf '%s\n' open
        case 'resource defaults'
            printf '%s\n' open
        case 'resource defaults config'
            printf '%s\n' open
        case 'resource defaults set'
            printf '%s\n' closed
        case 'resource defaults set create'
            printf '%s\n' open
        case 'resource defaults set delete'
            printf '%s\n' open
        case 'resource defaults set update'
            printf '%s\n' open
        case 'resource defaults update'
            printf '%s\n' open
        case 'resource delete'
            printf '%s\n' open
        case 'resource demote'
            printf '%s\n' open
        case 'resource describe'
            printf '%s\n' open
        case 'resource description'
            printf '%s\n' open
        case 'resource disable'
            printf '%s\n' open
        case 'resource enable'
            printf '%s\n' open
        case 'resource failcount'
            printf '%s\n' open
        case 'resource failcount reset'
            printf '%s\n' open
        case 'resource failcount set'
            printf '%s\n' open
        case 'resource failcount show'
            printf '%s\n' open
        case 'resource group'
            printf '%s\n' closed
        case 'resource group add'
            printf '%s\n' open
        case 'resource group delete'
            printf '%s\n' open
        case 'resource group list'
            printf '%s\n' open
        case 'resource list'
            printf '%s\n' open
        case 'resource manage'
            printf '%s\n' open
        case 'resource meta'
            printf '%s\n' open
        case 'resource move'
            printf '%s\n' open
        case 'resource move-with-constraint'
            printf '%s\n' open
        case 'resource op'
            printf '%s\n' closed
        case 'resource op add'
            printf '%s\n' open
        case 'resource op defaults'
            printf '%s\n' open
        case 'resource op defaults config'
            printf '%s\n' open
        case 'resource op defaults set'
            printf '%s\n' closed
        case 'resource op defaults set create'
            printf '%s\n' open
        case 'resource op defaults set delete'
            printf '%s\n' open
        case 'resource op defaults set update'
            printf '%s\n' open
        case 'resource op defaults update'
            printf '%s\n' open
        case 'resource op delete'
            printf '%s\n' open
        case 'resource promotable'
            printf '%s\n' open
        case 'resource promote'
            printf '%s\n' open
        case 'resource providers'
            printf '%s\n' open
        case 'resource refresh'
            printf '%s\n' open
        case 'resource relations'
            printf '%s\n' open
        case 'resource relocate'
            printf '%s\n' closed
        case 'resource relocate clear'
            printf '%s\n' open
        case 'resource relocate dry-run'
            printf '%s\n' open
        case 'resource relocate run'
            printf '%s\n' open
        case 'resource relocate show'
            printf '%s\n' open
        case 'resource restart'
            printf '%s\n' open
        case 'resource safe-disable'
            printf '%s\n' open
        case 'resource standards'
            printf '%s\n' open
        case 'resource status'
            printf '%s\n' open
        case 'resource timing'
            printf '%s\n' open
        case 'resource trace'
            printf '%s\n' open
        case 'resource trace on'
            printf '%s\n' open
        case 'resource trace show'
            printf '%s\n' open
        case 'resource unclone'
            printf '%s\n' open
        case 'resource ungroup'
            printf '%s\n' open
        case 'resource unmanage'
            printf '%s\n' open
        case 'resource untrace'
            printf '%s\n' open
        case 'resource update'
            printf '%s\n' open
        case 'resource utilization'
            printf '%s\n' open
        case 'resource validate'
            printf '%s\n' open
        case 'ring'
            printf '%s\n' open
        case 'ring links'
            printf '%s\n' open
        case 'ring stats'
            printf '%s\n' open
        case 'ring status'
            printf '%s\n' open
        case 'rule'
            printf '%s\n' closed
        case 'rule check'
            printf '%s\n' open
        case 'rule next'
            printf '%s\n' open
        case 'sam'
            printf '%s\n' open
        case 'shell'
            printf '%s\n' open
        case 'simulate'
            printf '%s\n' open
        case 'site'
            printf '%s\n' closed
        case 'site ticket'
            printf '%s\n' open
        case 'site ticket activate'
            printf '%s\n' open
        case 'site ticket cleanup'
            printf '%s\n' open
        case 'site ticket grant'
            printf '%s\n' open
        case 'site ticket revoke'
            printf '%s\n' open
        case 'site ticket show'
            printf '%s\n' open
        case 'site ticket standby'
            printf '%s\n' open
        case 'site ticket time'
            printf '%s\n' open
        case 'status'
            printf '%s\n' open
        case 'status booth'
            printf '%s\n' open
        case 'status cluster'
            printf '%s\n' open
        case 'status cluster-wide'
            printf '%s\n' open
        case 'status corosync'
            printf '%s\n' open
        case 'status nodes'
            printf '%s\n' open
        case 'status pcsd'
            printf '%s\n' open
        case 'status qdevice'
            printf '%s\n' open
        case 'status query'
            printf '%s\n' open
        case 'status quorum'
            printf '%s\n' open
        case 'status resources'
            printf '%s\n' open
        case 'status tickets'
            printf '%s\n' open
        case 'status wait'
            printf '%s\n' open
        case 'status xml'
            printf '%s\n' open
        case 'stonith'
            printf '%s\n' open
        case 'stonith cleanup'
            printf '%s\n' open
        case 'stonith config'
            printf '%s\n' open
        case 'stonith confirm'
            printf '%s\n' open
        case 'stonith create'
            printf '%s\n' open
        case 'stonith defaults'
            printf '%s\n' open
        case 'stonith defaults config'
            printf '%s\n' open
        case 'stonith defaults set'
            printf '%s\n' closed
        case 'stonith defaults set create'
            printf '%s\n' open
        case 'stonith defaults set delete'
            printf '%s\n' open
        case 'stonith defaults set update'
            printf '%s\n' open
        case 'stonith defaults update'
            printf '%s\n' open
        case 'stonith delete'
            printf '%s\n' open
        case 'stonith describe'
            printf '%s\n' open
        case 'stonith description'
            printf '%s\n' open
        case 'stonith disable'
            printf '%s\n' open
        case 'stonith enable'
            printf '%s\n' open
        case 'stonith failcount'
            printf '%s\n' open
        case 'stonith failcount reset'
            printf '%s\n' open
        case 'stonith failcount set'
            printf '%s\n' open
        case 'stonith failcount show'
            printf '%s\n' open
        case 'stonith fence'
            printf '%s\n' open
        case 'stonith history'
            printf '%s\n' open
        case 'stonith history cleanup'
            printf '%s\n' open
        case 'stonith history show'
            printf '%s\n' open
        case 'stonith history update'
            printf '%s\n' open
        case 'stonith level'
            printf '%s\n' open
        case 'stonith level add'
            printf '%s\n' open
        case 'stonith level clear'
            printf '%s\n' open
        case 'stonith level config'
            printf '%s\n' open
        case 'stonith level delete'
            printf '%s\n' open
        case 'stonith level verify'
            printf '%s\n' open
        case 'stonith list'
            printf '%s\n' open
        case 'stonith meta'
            printf '%s\n' open
        case 'stonith op'
            printf '%s\n' closed
        case 'stonith op add'
            printf '%s\n' open
        case 'stonith op defaults'
            printf '%s\n' open
        case 'stonith op defaults config'
            printf '%s\n' open
        case 'stonith op defaults set'
            printf '%s\n' closed
        case 'stonith op defaults set create'
            printf '%s\n' open
        case 'stonith op defaults set delete'
            printf '%s\n' open
        case 'stonith op defaults set update'
            printf '%s\n' open
        case 'stonith op defaults update'
            printf '%s\n' open
        case 'stonith op delete'
            printf '%s\n' open
        case 'stonith refresh'
            printf '%s\n' open
        case 'stonith sbd'
            printf '%s\n' closed
        case 'stonith sbd config'
            printf '%s\n' open
        case 'stonith sbd device'
            printf '%s\n' closed
        case 'stonith sbd device message'
            printf '%s\n' open
        case 'stonith sbd device setup'
            printf '%s\n' open
        case 'stonith sbd disable'
            printf '%s\n' open
        case 'stonith sbd enable'
            printf '%s\n' open
        case 'stonith sbd status'
            printf '%s\n' open
        case 'stonith sbd watchdog'
            printf '%s\n' open
        case 'stonith sbd watchdog list'
            printf '%s\n' open
        case 'stonith status'
            printf '%s\n' open
        case 'stonith test'
            printf '%s\n' open
        case 'stonith update'
            printf '%s\n' open
        case 'stonith update-scsi-devices'
            printf '%s\n' open
        case 'stonith verify'
            printf '%s\n' open
        case 'store'
            printf '%s\n' closed
        case 'store delete'
            printf '%s\n' open
        case 'store get'
            printf '%s\n' open
        case 'store list'
            printf '%s\n' open
        case 'store set'
            printf '%s\n' open
        case 'store watch'
            printf '%s\n' open
        case 'tag'
            printf '%s\n' open
        case 'tag config'
            printf '%s\n' open
        case 'tag create'
            printf '%s\n' open
        case 'tag delete'
            printf '%s\n' open
        case 'tag update'
            printf '%s\n' open
        case 'ticket'
            printf '%s\n' open
        case 'ticket activate'
            printf '%s\n' open
        case 'ticket cleanup'
            printf '%s\n' open
        case 'ticket grant'
            printf '%s\n' open
        case 'ticket revoke'
            printf '%s\n' open
        case 'ticket show'
            printf '%s\n' open
        case 'ticket standby'
            printf '%s\n' open
        case 'ticket time'
            printf '%s\n' open
        case 'transition'
            printf '%s\n' closed
        case 'transition graph'
            printf '%s\n' open
        case 'transition list'
            printf '%s\n' open
        case 'transition replay'
            printf '%s\n' open
        case 'transition show'
            printf '%s\n' open
        case 'undo'
            printf '%s\n' open
        case 'vm'
            printf '%s\n' closed
        case 'vm convert'
            printf '%s\n' open
        case 'vm define'
            printf '%s\n' open
        case 'vm show'
            printf '%s\n' open
        case 'web'
            printf '%s\n' open
        case 'why'
            printf '%s\n' open
        case 'witness'
            printf '%s\n' open
    end
end

function __pcsx_complete
    set -l words (commandline -opc)
    set -l cur (commandline -ct)
    set -l where ''
    set -l file
    set -l at 2
    while test $at -le (count $words)
        switch $words[$at]
            case -f
                set at (math $at + 1)
                set file -f $words[$at]
            case '-*'
            case '*'
                set -l next (string trim -- "$where $words[$at]")
                if test -z "$(__pcsx_is $next)"
                    test "$(__pcsx_is $where)" = closed; and return
                    break
                end
                set where $next
        end
        set at (math $at + 1)
    end
    if test "$words[-1]" = -f
        __fish_complete_path $cur
        return
    end
    if string match -q -- '-*' $cur
        __pcsx_options $where
        test -n "$where"; and __pcsx_options ''
        return
    end
    __pcsx_words $where
    set -l kinds (__pcsx_kinds $where)
    if test -n "$kinds"
        pcsx completion ids $file $kinds 2>/dev/null
        contains reply $kinds; and pcsx completion reply $words[2..-1] "$cur" 2>/dev/null
    end
end

complete -c pcsx -f -a '(__pcsx_complete)'
