<?xml version="1.0" encoding="utf-8"?>
<service>
  <short>pcsx</short>
  <description>Allows the nodes of a pcsx cluster to find and reach each other, on up to eight links, with a witness and the lock manager of cluster file systems.</description>
  <port protocol="tcp" port="5450-5451"/>
  <port protocol="udp" port="5450-5457"/>
  <port protocol="tcp" port="21064"/>
  <port protocol="sctp" port="21064"/>
  <include service="mdns"/>
</service>
