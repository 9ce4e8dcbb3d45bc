<?xml version="1.0"?>
<resource-agent name="vm" version="1.0">
<version>1.1</version>
<longdesc lang="en">
Runs a QEMU/KVM guest with libvirt, and live-migrates it if allow-migrate is true. The guest is
identified by its UUID, and its definition is stored in the cluster's configuration. A paused or
crashed guest counts as failed, except that a guest whose storage is full is resumed once there is
space. If a migration fails, the guest keeps running on the source host.
Use `pcsx recipe run vm` to configure this agent.
</longdesc>
<shortdesc lang="en">A libvirt virtual machine with live migration</shortdesc>
<parameters>
<parameter name="uuid" required="1" unique-group="guest">
<longdesc lang="en">The UUID of the guest.</longdesc>
<shortdesc lang="en">UUID</shortdesc>
<content type="string"/>
</parameter>
<parameter name="definition" required="1" reloadable="1">
<longdesc lang="en">The domain XML of the guest. Changes take effect the next time the guest
starts.</longdesc>
<shortdesc lang="en">Domain XML</shortdesc>
<content type="string"/>
</parameter>
<parameter name="hypervisor" reloadable="1">
<longdesc lang="en">The URI of libvirt's QEMU driver on this host.</longdesc>
<shortdesc lang="en">Local libvirt URI</shortdesc>
<content type="string" default="qemu:///system"/>
</parameter>
<parameter name="remoteuri" reloadable="1">
<longdesc lang="en">The libvirt URI of a migration's target host. %n is replaced by the name of that
node.</longdesc>
<shortdesc lang="en">Remote libvirt URI</shortdesc>
<content type="string" default="qemu+ssh://%n/system"/>
</parameter>
<parameter name="encryption" reloadable="1">
<longdesc lang="en">tunnel sends the guest's memory through the SSH or TLS connection of remoteuri,
unless migrate_options has --tls. none uses a faster connection in clear text. The recipe sets tunnel.</longdesc>
<shortdesc lang="en">Encryption of live migration</shortdesc>
<content type="string" default="none"/>
</parameter>
<parameter name="migrateuri" reloadable="1">
<longdesc lang="en">The URI to which the guest's memory is sent, such as tcp://%n-migration for a
dedicated network. By default, libvirt uses the target's host name.</longdesc>
<shortdesc lang="en">URI of the migration stream</shortdesc>
<content type="string" default=""/>
</parameter>
<parameter name="migrate_options" reloadable="1">
<longdesc lang="en">Additional options for virsh migrate, such as --tls or --bandwidth 500.</longdesc>
<shortdesc lang="en">Options for virsh migrate</shortdesc>
<content type="string" default=""/>
</parameter>
<parameter name="migration_downtime" reloadable="1">
<longdesc lang="en">The maximum time for which the guest is paused at the end of a migration, in
milliseconds. If set to 0, QEMU's default of 300 ms is used.</longdesc>
<shortdesc lang="en">Maximum migration downtime</shortdesc>
<content type="integer" default="0"/>
</parameter>
<parameter name="shutdown_mode" reloadable="1">
<longdesc lang="en">How the guest is stopped: acpi presses its power button, agent asks the QEMU
guest agent, and destroy powers it off at once. By default, libvirt tries the guest agent and then
ACPI.</longdesc>
<shortdesc lang="en">How the guest is stopped</shortdesc>
<content type="string" default=""/>
</parameter>
</parameters>
<actions>
<action name="start" timeout="180s"/>
<action name="stop" timeout="120s"/>
<action name="monitor" timeout="60s" interval="10s" depth="0"/>
<action name="migrate_to" timeout="600s"/>
<action name="migrate_from" timeout="120s"/>
<action name="reload-agent" timeout="60s"/>
<action name="validate-all" timeout="20s"/>
<action name="meta-data" timeout="5s"/>
</actions>
</resource-agent>
