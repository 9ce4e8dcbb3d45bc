<?xml version="1.0"?>
<resource-agent name="virtual-ip" version="1.0">
<version>1.1</version>
<longdesc lang="en">
Adds an IPv4 or IPv6 address to a network interface, and announces it to the neighbours with
gratuitous ARP or neighbour advertisements. Each recurring monitor announces it again, and adds it
if it has been removed. A stop resets the TCP connections to the address, so that clients reconnect
to its next node.
</longdesc>
<shortdesc lang="en">Virtual IP (IPv4 or IPv6)</shortdesc>
<parameters>
<parameter name="ip" required="1" unique-group="address">
<longdesc lang="en">The virtual IP, such as 192.0.2.9 or 2001:db8::9.</longdesc>
<shortdesc lang="en">IPv4 or IPv6 address</shortdesc>
<content type="string"/>
</parameter>
<parameter name="cidr_netmask">
<longdesc lang="en">The prefix length, such as 24. By default, it is that of the interface's address
in the same subnet. If there is none, it is 32, or 128 for IPv6.</longdesc>
<shortdesc lang="en">Prefix length</shortdesc>
<content type="string" default=""/>
</parameter>
<parameter name="nic">
<longdesc lang="en">The network interface. By default, it is the one that has an address in the same
subnet. An IPv6 link-local address needs this parameter.</longdesc>
<shortdesc lang="en">Network interface</shortdesc>
<content type="string" default=""/>
</parameter>
<parameter name="udp_port">
<longdesc lang="en">The port of a UDP server. Its replies to clients of this address are sent from this
address, even if it listens on all addresses. This needs nftables.</longdesc>
<shortdesc lang="en">Port whose UDP replies come from this address</shortdesc>
<content type="string" default=""/>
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
