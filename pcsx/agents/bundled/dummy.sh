#!/bin/sh
# OCF agent for demos and tests, which only records whether the resource was started.
# Written without a single external program on its hot path, so that a call costs about 1 ms.

case $OCF_TRACE_RA in
    1 | true | yes | on) set -x ;;
esac

describe() {
    cat <<'END'
<?xml version="1.0"?>
<resource-agent name="dummy" version="1.0">
<version>1.1</version>
<longdesc lang="en">
Does nothing except record in a state file whether it was started. It runs anywhere without root,
even with several nodes on one machine. Use it to try out or test a cluster. Its operations can be
made to run slowly or to fail.
</longdesc>
<shortdesc lang="en">Dummy resource for trying out a cluster</shortdesc>
<parameters>
<parameter name="state" unique-group="state">
<longdesc lang="en">The file that records whether the resource was started. By default, it is named
after the resource and stored in the daemon's run directory.</longdesc>
<shortdesc lang="en">State file</shortdesc>
<content type="string" default=""/>
</parameter>
<parameter name="fake" reloadable="1">
<longdesc lang="en">A value that has no effect. Change it to test a reload.</longdesc>
<shortdesc lang="en">Value with no effect</shortdesc>
<content type="string" default="dummy"/>
</parameter>
<parameter name="delay" reloadable="1">
<longdesc lang="en">How many seconds each start, stop and monitor operation takes.</longdesc>
<shortdesc lang="en">Duration of each operation</shortdesc>
<content type="integer" default="0"/>
</parameter>
<parameter name="fail" reloadable="1">
<longdesc lang="en">A space-separated list of actions that should fail, such as "start monitor".</longdesc>
<shortdesc lang="en">Actions that fail</shortdesc>
<content type="string" default=""/>
</parameter>
</parameters>
<actions>
<action name="start" timeout="20s"/>
<action name="stop" timeout="20s"/>
<action name="monitor" timeout="20s" interval="10s" depth="0"/>
<action name="reload-agent" timeout="20s"/>
<action name="migrate_to" timeout="20s"/>
<action name="migrate_from" timeout="20s"/>
<action name="validate-all" timeout="20s"/>
<action name="meta-data" timeout="5s"/>
</actions>
</resource-agent>
END
}

exit_reason() {
    echo "${OCF_EXIT_REASON_PREFIX:-ocf-exit-reason:}$1" >&2
}

check() {
    case ${OCF_RESKEY_delay:-0} in
        *[!0-9]*)
            exit_reason "delay must be a whole number of seconds, not '$OCF_RESKEY_delay'"
            exit 6 ;;
    esac
}

case $1 in
    meta-data) describe; exit 0 ;;
    start | stop | monitor | reload-agent | migrate_to | migrate_from | validate-all) check ;;
    *) exit_reason "no such action: '$1'"; exit 3 ;;
esac

directory=${PCSX_RUN_DIR:-${HA_RSCTMP:-/run/resource-agents}}/agents
state=${OCF_RESKEY_state:-$directory/dummy-${OCF_RESOURCE_INSTANCE:-default}.state}

if [ "${OCF_RESKEY_delay:-0}" -gt 0 ]; then
    sleep "$OCF_RESKEY_delay"
fi
case " ${OCF_RESKEY_fail:-} " in
    *" $1 "*)
        # A probe must not fail on purpose, or the resource would count as failed where it never ran.
        if [ "$1" != monitor ] || [ "${OCF_RESKEY_CRM_meta_interval:-0}" != 0 ]; then
            exit_reason "simulated failure, as set by the parameter 'fail'"
            exit 1
        fi ;;
esac

write_state() {
    case $state in
        */*) [ -d "${state%/*}" ] || mkdir -p "${state%/*}" || exit 1 ;;
    esac
    echo "${OCF_RESKEY_fake:-dummy}" > "$state" || { exit_reason "cannot write $state"; exit 1; }
}

case $1 in
    start | migrate_from) write_state ;;
    reload-agent)
        [ -f "$state" ] || { exit_reason "it is not running, so there is nothing to reload"; exit 7; }
        write_state ;;
    stop | migrate_to)
        if [ -f "$state" ]; then rm -f "$state" || exit 1; fi ;;
    monitor) [ -f "$state" ] || exit 7 ;;
esac
exit 0
