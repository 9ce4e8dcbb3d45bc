<?xml version="1.0"?>
<resource-agent name="hetzner-ip" version="1.0">
<version>1.1</version>
<longdesc lang="en">
Has Hetzner Cloud deliver a floating IP, or an alias IP of a private network, to this node. It uses
the token that pcsx hetzner enable has stored. If the address points elsewhere, the monitor takes it
back. A failed request appears in the status and is retried, but never stops the service. Put this
resource after the service. It adds no address to an interface.
</longdesc>
<shortdesc lang="en">Moves an address on Hetzner Cloud (experimental)</shortdesc>
<parameters>
<parameter name="ip" required="1" unique-group="address">
<longdesc lang="en">A floating IPv4 address, an address in a floating IPv6 network, or a free
address in a subnet of the nodes' private network.</longdesc>
<shortdesc lang="en">IPv4 or IPv6 address</shortdesc>
<content type="string"/>
</parameter>
</parameters>
<actions>
<action name="start" timeout="20s"/>
<action name="stop" timeout="20s"/>
<action name="monitor" timeout="20s" interval="10s" depth="0"/>
<action name="validate-all" timeout="20s"/>
<action name="meta-data" timeout="5s"/>
</actions>
</resource-agent>
