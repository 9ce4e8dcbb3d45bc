#!/bin/sh
# Starts and stops Pacemaker or Corosync itself on this machine: `pcsx cluster takeover` runs it on
# every node. It is not meant to be a resource.

describe() {
    cat <<'END'
<?xml version="1.0"?>
<resource-agent name="pacemaker" version="1.0">
<version>1.1</version>
<longdesc lang="en">
Starts or stops Pacemaker or Corosync on a machine that pcsx takes over, and does the same to their
start at boot. A stop is refused unless that cluster is in maintenance mode, so that no resource
stops with it, and where sbd would reset the node. Used by "pcsx cluster takeover"; do not create a resource of it.
</longdesc>
<shortdesc lang="en">Pacemaker itself, while pcsx takes over</shortdesc>
<parameters>
<parameter name="service" required="1">
<longdesc lang="en">The service: pacemaker, corosync, or tools for their programs in /usr/sbin.</longdesc>
<shortdesc lang="en">The service</shortdesc>
<content type="select" default="pacemaker"><option value="pacemaker"/><option value="corosync"/><option value="tools"/></content>
</parameter>
</parameters>
<actions>
<action name="start" timeout="120s"/>
<action name="stop" timeout="120s"/>
<action name="monitor" timeout="20s" interval="10s" depth="0"/>
<action name="meta-data" timeout="5s"/>
</actions>
</resource-agent>
END
}

fail() {
    echo "${OCF_EXIT_REASON_PREFIX:-ocf-exit-reason:}$2" >&2
    exit "$1"
}

is_active() {
    systemctl is-active --quiet "$service.service"
}

# Both maintenance mode and the answer come from the copy of the CIB on this machine: other nodes
# may have stopped already.
is_in_maintenance() {
    cibadmin=/usr/sbin/cibadmin
    if [ -L $cibadmin ] && [ -e $cibadmin.distrib ]; then cibadmin=$cibadmin.distrib; fi
    $cibadmin --query --local \
        --xpath "//crm_config//nvpair[@name='maintenance-mode']" 2> /dev/null |
        grep -Eiq "value=\"(true|yes|on|y|1)\""
}

# Gives the names in /usr/sbin back to Pacemaker (start), or to pcsx (stop).
switch_tools() {
    pcsx=$(PATH=/usr/local/bin:/usr/bin command -v pcsx)
    case $1 in
        start) [ ! -L /usr/sbin/cibadmin ] || reason=$("$pcsx" compat remove /usr/sbin 2>&1) ;;
        stop)
            [ -n "$pcsx" ] || fail 5 "the command pcsx is not in /usr/bin or /usr/local/bin"
            reason=$("$pcsx" --force compat install /usr/sbin 2>&1) && [ -L /usr/sbin/cibadmin ] ;;
        monitor) [ ! -L /usr/sbin/cibadmin ] || exit 7 ;;
        *) fail 3 "unknown action '$1'" ;;
    esac || fail 1 "$reason"
}

PATH=/usr/sbin:/usr/bin:/sbin:/bin
service=${OCF_RESKEY_service:-pacemaker}
enabled=${PCSX_TAKEOVER_DIR:-/var/lib/pcsx-takeover}/$service.enabled

[ "$1" = meta-data ] && { describe; exit 0; }
case $service in
    pacemaker | corosync) ;;
    tools) switch_tools "$1"; exit 0 ;;
    *) fail 6 "service must be pacemaker, corosync or tools, not '$service'" ;;
esac

case $1 in
    start)
        if [ -e "$enabled" ]; then
            systemctl --quiet enable "$service.service" 2> /dev/null && rm -f "$enabled"
        fi
        systemctl start "$service.service" || fail 1 "$service did not start: journalctl -u $service" ;;
    stop)
        if [ "$service" = corosync ] && systemctl is-active --quiet sbd.service; then
            fail 1 "sbd runs here, and would end with Corosync: its watchdog could reset this node"
        fi
        # Without disks, sbd resets a node whose Pacemaker ends with resources running.
        if systemctl is-active --quiet sbd.service && [ "$OCF_RESKEY_sbd" != disks ]; then
            fail 1 "sbd runs here without disks: its watchdog could reset this node"
        fi
        if [ "$service" = pacemaker ] && is_active; then
            is_in_maintenance ||
                fail 1 "Pacemaker is not in maintenance mode, or does not answer: its resources could stop"
        fi
        if [ "$service" = corosync ] && systemctl is-active --quiet pacemaker.service; then
            fail 1 "Pacemaker still runs"
        fi
        systemctl stop "$service.service" || fail 1 "$service did not stop: journalctl -u $service"
        if systemctl is-enabled --quiet "$service.service" 2> /dev/null; then
            mkdir -p "${enabled%/*}" && : > "$enabled" || fail 1 "cannot write $enabled"
            systemctl --quiet disable "$service.service" 2> /dev/null ||
                fail 1 "$service would start again at boot: systemctl disable $service"
        fi ;;
    monitor) is_active || exit 7 ;;
    *) fail 3 "unknown action '$1'" ;;
esac
exit 0
