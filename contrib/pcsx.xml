<?xml version="1.0" encoding="utf-8"?>
<service>
  <short>pcsx</short>
  <description>Allows the nodes of a pcsx cluster to discover and communicate with each other over up to eight links. Also opens the ports for the witness and for the distributed lock manager (DLM) used by cluster file systems.</description>
  <port protocol="tcp" port="5450-5451"/>
  <port protocol="udp" port="5450-5457"/>
  <port protocol="tcp" port="21064"/>
  <port protocol="sctp" port="21064"/>
  <include service="mdns"/>
</service>
