#!/bin/sh
# ocf:pacemaker:ping on a machine without Pacemaker: stores the number of reachable hosts.

installed=${OCF_ROOT:-/usr/lib/ocf}/resource.d/pacemaker/ping
[ ! -x "$installed" ] || exec "$installed" "$@"

case $OCF_TRACE_RA in
    1 | true | yes | on) set -x ;;
esac

describe() {
    cat <<'END'
<?xml version="1.0"?>
<resource-agent name="ping" version="1.0">
<version>1.1</version>
<longdesc lang="en">
Each monitor operation pings all hosts in parallel. The number of hosts that respond is multiplied by
the multiplier parameter and stored in a node attribute. Use this agent in a clone,
with a location rule on that attribute.
pcsx uses this agent if Pacemaker's is not installed.
</longdesc>
<shortdesc lang="en">Counts the hosts that this node can reach</shortdesc>
<parameters>
<parameter name="host_list" required="1">
<longdesc lang="en">A space-separated list of hosts to ping.</longdesc>
<shortdesc lang="en">Hosts</shortdesc>
<content type="string"/>
</parameter>
<parameter name="name" unique-group="name">
<longdesc lang="en">The node attribute in which to store the result.</longdesc>
<shortdesc lang="en">Attribute</shortdesc>
<content type="string" default="pingd"/>
</parameter>
<parameter name="multiplier">
<longdesc lang="en">The amount that each reachable host adds to the result.</longdesc>
<shortdesc lang="en">Score per host</shortdesc>
<content type="integer" default="1"/>
</parameter>
<parameter name="dampen" reloadable="1">
<longdesc lang="en">How long to wait before recording a changed result, so that all nodes record a
shared network fault at the same time.</longdesc>
<shortdesc lang="en">Dampening interval</shortdesc>
<content type="string" default="5s"/>
</parameter>
<parameter name="attempts" reloadable="1">
<longdesc lang="en">The number of packets to send to each host. One reply is enough.</longdesc>
<shortdesc lang="en">Packets</shortdesc>
<content type="integer" default="3"/>
</parameter>
<parameter name="timeout" reloadable="1">
<longdesc lang="en">How long to wait for a reply, in seconds.</longdesc>
<shortdesc lang="en">Reply timeout</shortdesc>
<content type="string" default="2"/>
</parameter>
<parameter name="options">
<longdesc lang="en">Additional options for the ping command.</longdesc>
<shortdesc lang="en">Options</shortdesc>
<content type="string" default=""/>
</parameter>
<parameter name="failure_score">
<longdesc lang="en">The resource fails if its result is less than this value.</longdesc>
<shortdesc lang="en">Minimum result</shortdesc>
<content type="integer"/>
</parameter>
<parameter name="pidfile" unique-group="pidfile">
<longdesc lang="en">The file that records that the resource has been started.</longdesc>
<shortdesc lang="en">State file</shortdesc>
<content type="string" default=""/>
</parameter>
<parameter name="debug" reloadable="1">
<longdesc lang="en">List the unreachable hosts in the agent's output.</longdesc>
<shortdesc lang="en">List unreachable hosts</shortdesc>
<content type="string" default="false"/>
</parameter>
<parameter name="use_fping">
<longdesc lang="en">Has no effect. The agent always uses ping, and pings all hosts in parallel.</longdesc>
<shortdesc lang="en">No effect</shortdesc>
<content type="boolean" default="false"/>
</parameter>
</parameters>
<actions>
<action name="start" timeout="60s"/>
<action name="stop" timeout="20s"/>
<action name="monitor" timeout="60s" interval="10s" depth="0"/>
<action name="reload-agent" timeout="20s"/>
<action name="validate-all" timeout="30s"/>
<action name="meta-data" timeout="5s"/>
</actions>
</resource-agent>
END
}

fail() {  # fail STATUS REASON
    echo "${OCF_EXIT_REASON_PREFIX:-ocf-exit-reason:}$2" >&2
    exit "$1"
}

set -f
name=${OCF_RESKEY_name:-pingd}
dampen=${OCF_RESKEY_dampen:-5s}
# Use the same file as Pacemaker's agent, so that either can take over from the other.
case ${OCF_RESKEY_CRM_meta_globally_unique:-false} in
    false) owner=$name ;;
    *) owner=$OCF_RESOURCE_INSTANCE ;;
esac
state=${OCF_RESKEY_pidfile:-${HA_VARRUN:-/var/run}/ping-$owner}

require_number() {  # require_number PARAMETER VALUE
    case ${2#-} in
        '' | *[!0-9]* | 0?*) fail 6 "$1 is not a whole number: '$2'" ;;
    esac
}

validate() {
    [ -n "${OCF_RESKEY_host_list:-}" ] || fail 6 "host_list is empty"
    multiplier=${OCF_RESKEY_multiplier:-1} attempts=${OCF_RESKEY_attempts:-3}
    require_number multiplier "$multiplier"
    require_number attempts "$attempts"
    require_number failure_score "${OCF_RESKEY_failure_score:-0}"
    timeout=${OCF_RESKEY_timeout:-2}
    number=${timeout%%[a-z]*}
    require_number timeout "$number"
    case ${timeout#"$number"} in
        '' | s | sec) seconds=$number ;;
        ms | msec) seconds=$(((number + 999) / 1000)) ;;
        m | min) seconds=$((number * 60)) ;;
        *) fail 6 "timeout is not a number of seconds: '$timeout'" ;;
    esac
    [ "$seconds" -ge 1 ] || seconds=1
}

require_program() {
    command -v ping >/dev/null || fail 5 "ping is not installed"
}

# Print a line for each host that responds.
reachable_hosts() {
    for host in $OCF_RESKEY_host_list; do
        # shellcheck disable=SC2086 # the parameter holds several words
        if ping -n -q -W "$seconds" -c "$attempts" $OCF_RESKEY_options -- "$host" >/dev/null 2>&1; then
            echo "$host"
        else
            case ${OCF_RESKEY_debug:-false} in
                0 | [Ff]*) ;;
                *) echo "$host is not responding" >&2 ;;
            esac
        fi &
    done
    wait
}

count() {  # count OPTION: store the result with this option of attrd_updater
    validate
    require_program
    result=$(($(reachable_hosts | wc -l) * multiplier))
    attrd_updater --name="$name" "$1=$result" --delay="$dampen" || fail 1 "cannot set $name"
    [ "$result" -ge "${OCF_RESKEY_failure_score:-$result}" ] ||
        fail 1 "$name is $result, which is less than failure_score"
}

case $1 in
    meta-data) describe ;;
    validate-all) validate; [ "${OCF_CHECK_LEVEL:-0}" != 10 ] || require_program ;;
    start)
        touch "$state" || fail 1 "cannot write $state"
        count --update-both ;;
    monitor)
        [ -f "$state" ] || exit 7
        count --update ;;
    stop)
        attrd_updater --name="$name" --delete --delay="$dampen"
        rm -f "$state" ;;
    reload-agent) ;;
    *) fail 3 "no such action: '$1'" ;;
esac
