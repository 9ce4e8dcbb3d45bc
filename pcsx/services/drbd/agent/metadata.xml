<?xml version="1.0"?>
<resource-agent name="drbd-ipsec" version="1.0">
<version>1.1</version>
<longdesc lang="en">Encrypts and authenticates a DRBD resource between two cluster nodes with the
kernel's IPsec, which needs the UDP port with the number of DRBD's TCP port. It runs as a clone on both
nodes. A mirror that is connected stays so. To configure it, run `pcsx recipe run drbd-db`.</longdesc>
<shortdesc lang="en">Encryption for a DRBD resource</shortdesc>
<parameters>
<parameter name="drbd_resource" required="1" unique-group="resource">
<longdesc lang="en">The name of the resource in DRBD's configuration.</longdesc>
<shortdesc lang="en">DRBD resource</shortdesc>
<content type="string"/>
</parameter>
</parameters>
<actions>
<action name="start" timeout="60s"/>
<action name="stop" timeout="20s"/>
<action name="monitor" timeout="60s" interval="5s" depth="0"/>
<action name="validate-all" timeout="20s"/>
<action name="meta-data" timeout="5s"/>
</actions>
</resource-agent>
