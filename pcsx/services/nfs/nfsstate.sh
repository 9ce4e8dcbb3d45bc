#!/bin/sh
# Prepares a node and a shared disk for ocf:heartbeat:nfsserver and ocf:heartbeat:nfsnotify.

case $OCF_TRACE_RA in
    1 | true | yes | on) set -x ;;
esac

describe() {
    cat <<'END'
<?xml version="1.0"?>
<resource-agent name="nfsstate" version="1.0">
<version>1.1</version>
<longdesc lang="en">
Creates the root-only directory in which an NFS server records its clients, and makes the daemons that
maintain these records start and stop with the server. Without this agent, the daemons could use the
node's local records, and clients would lose their locks. The daemons could also keep the disk busy,
which would cause the node to be fenced.
The monitor fails if the file system has failed, or if the server is running without rpc.mountd.
It reports a file system that is full or hangs, and an exported directory that has disappeared.
Start this resource after the file system and before ocf:heartbeat:nfsserver, and set that agent's
nfs_shared_infodir to DIRECTORY/nfs. The nfs recipe sets this up.
</longdesc>
<shortdesc lang="en">Prepares the shared state of a highly available NFS server</shortdesc>
<parameters>
<parameter name="directory" required="1">
<longdesc lang="en">The state directory, on the shared file system.</longdesc>
<shortdesc lang="en">State directory</shortdesc>
<content type="string"/>
</parameter>
<parameter name="ip" required="1">
<longdesc lang="en">The service's virtual IP. ocf:heartbeat:nfsnotify then uses it to notify NFSv3
clients of a server restart. That agent's source_host parameter is not used, because it requires the
address to have a host name.</longdesc>
<shortdesc lang="en">Virtual IP</shortdesc>
<content type="string"/>
</parameter>
<parameter name="export">
<longdesc lang="en">A directory that will be exported. It is created if it does not exist.</longdesc>
<shortdesc lang="en">Exported directory</shortdesc>
<content type="string" default=""/>
</parameter>
</parameters>
<actions>
<action name="start" timeout="60s"/>
<action name="stop" timeout="20s"/>
<action name="monitor" timeout="20s" interval="10s" depth="0"/>
<action name="validate-all" timeout="20s"/>
<action name="meta-data" timeout="5s"/>
</actions>
</resource-agent>
END
}

fail() {  # fail STATUS REASON
    echo "${OCF_EXIT_REASON_PREFIX:-ocf-exit-reason:}$2" >&2
    exit "$1"
}

directory=$OCF_RESKEY_directory
exported=$OCF_RESKEY_export
started=${PCSX_RUN_DIR:-${HA_RSCTMP:-/run/resource-agents}}/agents/nfsstate-${OCF_RESOURCE_INSTANCE:-default}
units=${PCSX_UNIT_RUN_DIR:-/run/systemd/system}
# These have files below /var/lib/nfs open, where nfsserver mounts the state.
daemons="nfsdcld.service fsidd.service nfs-mountd.service"

validate() {
    case $directory in
        /*[!/]*) ;;
        *) fail 6 "directory must be an absolute path other than /" ;;
    esac
    case $OCF_RESKEY_ip in
        '' | *[!0-9a-fA-F.:]*) fail 6 "ip must be an IP address" ;;
    esac
}

add_dropin() {  # add_dropin UNIT TEXT
    dropin=$units/$1.d/50-pcsx-nfsstate.conf
    [ "$(cat "$dropin" 2> /dev/null)" != "$2" ] || return 0
    is_changed=yes
    mkdir -p "${dropin%/*}" && printf '%s\n' "$2" > "$dropin"
}

add_dropins() {
    is_changed=
    # nfsserver starts statd itself where it finds an init script; the unit would then count as failed.
    add_dropin rpc-statd.service "[Service]
ExecCondition=sh -c '! pgrep -x rpc.statd'" || return 1
    # Clients that connect while nfsdcld is down are not recorded, and lose their locks in a failover.
    add_dropin nfsdcld.service "[Service]
Restart=on-failure" || return 1
    # The last field of an NFSv3 client's record is the name under which sm-notify announces the
    # restart. The kernel writes the node's name there, which the client does not know.
    # nfsserver unmounts the state as soon as the unit has stopped, so that stop waits for the daemons;
    # without the job mode they would wait for it. After a failed start, only PropagatesStopTo acts.
    add_dropin nfs-server.service "[Unit]
PropagatesStopTo=$daemons
[Service]
ExecStartPost=-find /var/lib/nfs/statd/sm /var/lib/nfs/statd/sm.bak -type f \\
    -exec sed -i 's/[^ ]*\$\$/$OCF_RESKEY_ip/' {} +
ExecStopPost=-systemctl stop --job-mode=ignore-dependencies $daemons" || return 1
    [ -z "$is_changed" ] || systemctl daemon-reload || { rm -f "$dropin"; return 1; }
}

# nfsnotify reads the NFSv3 client records from statd/, where Red Hat's statd stores them. Debian's
# stores them one level up, and consumes them at startup, before the virtual IP is up. nfsserver first
# copies them to sm.ha/, so make that a link to statd/.
link_clients() {
    [ -d /var/lib/nfs/statd ] || [ -e "$directory/nfs/sm.ha" ] ||
        { mkdir -p "$directory/nfs/statd" && ln -s statd "$directory/nfs/sm.ha"; }
}

start() {
    validate
    umask 022
    [ -e "$directory" ] || [ -L "$directory" ] || mkdir "$directory" || fail 1 "cannot create $directory"
    # If it is inside an export, a client may have replaced it.
    [ ! -L "$directory" ] && [ -O "$directory" ] ||
        fail 1 "$directory is a link or belongs to another user; move it aside"
    chmod 700 "$directory" && mkdir -p "$directory/nfs" ${exported:+"$exported"} && link_clients ||
        fail 1 "cannot prepare $directory"
    if [ -d "$units" ]; then
        add_dropins || fail 1 "cannot add settings to the units in $units"
        # Running daemons have the node's local records open. Some releases lack some of them.
        # shellcheck disable=SC2086
        mountpoint -q /var/lib/nfs || systemctl stop $daemons rpc-statd.service 2> /dev/null
    fi
    mkdir -p "${started%/*}" && : > "$started" || fail 1 "cannot write $started"
    rm -f "$started".*
}

# Each monitor reads the result of the write that the one before has started. It does not wait for
# it, because a timeout would get the node fenced while a backup has only frozen the file system.
try_writing() {
    result=pending
    flock -n 9 || return 0
    result=$(cat "$started.write" 2> /dev/null)
    (
        dd if=/dev/zero of="$directory/probe" bs=4096 count=1 conv=fsync && is=done || is=failed
        echo "$is" > "$started.write"
    ) > /dev/null 2>&1 < /dev/null &
}

# A restart or a move would not cure these faults, so they are only reported.
report_health() {
    try_writing 9> "$started.lock"
    if [ -n "$exported" ] && [ ! -d "$exported" ]; then
        health="critical: the exported directory $exported does not exist"
    elif [ "$result" = pending ]; then
        health="warning: writes to its file system hang; it may be frozen"
    elif ! free_blocks=$(stat -f -c %a "$directory"); then
        health="warning: the free space of its file system cannot be read"
    elif [ "$result" = failed ] || [ "$free_blocks" -lt 256 ]; then
        health="warning: its file system is full, or rejects writes"
    else
        health=
    fi
    # A fault is sent at each monitor, because the daemon may have lost it.
    if [ -z "$health" ] && [ -e "$started.health" ] && [ -z "$(cat "$started.health")" ]; then
        return 0
    fi
    [ -n "$health" ] && change=--update=$health || change=--delete
    if attrd_updater --private --name="pcsx-health-$OCF_RESOURCE_INSTANCE" "$change"; then
        printf '%s\n' "$health" > "$started.health"
    else
        echo "cannot report the health (${health:-good}); the next monitor tries again" >&2
    fi
}

has_mountd() {
    pgrep -x rpc.mountd > /dev/null
}

# These faults leave the other agents and the health check content, while no client is served.
monitor() {
    [ -e "$started" ] || exit 7
    # After an I/O error, a file system shuts down or turns read-only, but stays mounted.
    [ -d "$directory" ] && [ -w "$directory" ] ||
        fail 1 "$directory is not writable; its file system or disk may have failed"
    # A restart of the unit, as in a package upgrade, drops the exports and leaves mountd stopped.
    # Clients then wait, and keep their locks if the cluster restarts everything in order. The second
    # look is for a server that has started since the first.
    if ! has_mountd && systemctl is-active --quiet nfs-server.service && ! has_mountd; then
        fail 1 "rpc.mountd has exited, or nfs-server was restarted outside the cluster"
    fi
    report_health
}

case $1 in
    meta-data) describe ;;
    validate-all) validate ;;
    start) start ;;
    stop) rm -f "$started" || exit 1 ;;
    monitor) monitor ;;
    *) fail 3 "no such action: '$1'" ;;
esac
exit 0
