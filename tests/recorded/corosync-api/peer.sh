#!/bin/bash
# The peer on real machines: Corosync, dlm_controld and a GFS2 on N nodes; record.py writes what its tools print,
# first with all nodes, then after the last one has lost its power and was fenced.
# Needs: user-mode-linux gfs2-utils dlm-controld corosync. Usage: peer.sh [3] [2]
set -e
cd "$(dirname "$0")"
rig=../../rigs/machines/machines.py
inside=$(cat <<'N'
mkdir -p /etc/corosync /var/log/corosync /var/lib/corosync /etc/dlm
{ printf '%s\n' 'totem {' ' version: 2' ' cluster_name: web' ' transport: knet' ' crypto_cipher: none' ' crypto_hash: none' '}' 'nodelist {'
  for i in $(seq $N); do printf '%s\n' ' node {' "  ring0_addr: 10.77.0.$i" "  name: n$i" "  nodeid: $i" ' }'; done
  printf '%s\n' '}' 'quorum {' ' provider: corosync_votequorum'
  [ $N = 2 ] && printf '%s\n' ' two_node: 1' ' wait_for_all: 0'
  printf '%s\n' '}' 'logging {' ' to_stderr: yes' ' to_syslog: no' '}'; } > /etc/corosync/corosync.conf
(setsid corosync -f >/tmp/corosync.out 2>&1 </dev/null &)
until corosync-quorumtool -s 2>/dev/null | grep -q "Total votes: *$N"; do sleep 0.5; done
printf '%s\n' '#!/bin/sh' 'cat >> /tmp/fenced' > /run/fence_yes; chmod +x /run/fence_yes
echo 'fence_all /run/fence_yes' > /etc/dlm/dlm.conf
(setsid dlm_controld -D -K >/tmp/dlm.out 2>&1 </dev/null &)
until [ "$(dlm_tool status 2>/dev/null | grep -c ' M ')" = $N ]; do sleep 0.5; done
N
)
each() { local pids=(); for i in $(seq "$N"); do $rig run "n$i" "N=$N; $1" & pids+=($!); done; wait "${pids[@]}"; }
trap '$rig down' EXIT
for N in ${@:-3 2}; do
  case $N in 2) name=two ;; 3) name=three ;; *) name=$N ;; esac
  $rig down; $rig up "$N"
  each "$inside"
  $rig run n1 "mkfs.gfs2 -q -O -p lock_dlm -t web:data -j $N -J 8 /dev/ubda"
  each 'mkdir -p /run/data && mount -t gfs2 /dev/ubda /run/data'
  ./record.py record $name n1
  $rig kill "n$N"
  $rig run n1 "until dlm_tool status | grep -q 'node $N X.* fence [1-9]' && dlm_tool ls | grep -q 'failed 1'; do sleep 0.5; done; sleep 2"
  ./record.py record $name-lost n1
done
