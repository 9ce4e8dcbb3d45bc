#!/bin/sh
# OCF agent for the process that runs all health checks on a node (pcsx.checker).
# The monitor normally uses only shell builtins, so that it is cheap.

describe() {
    cat <<'END'
<?xml version="1.0"?>
<resource-agent name="checker" version="1.0">
<version>1.1</version>
<longdesc lang="en">
Runs the health checks of all resources on a node in a single process. pcsx creates this clone when
you add the first health check, and deletes it when you remove the last. See pcsx resource check.
</longdesc>
<shortdesc lang="en">Runs health checks</shortdesc>
<parameters>
<parameter name="check">
<longdesc lang="en">The health check that the "try" action runs once.</longdesc>
<shortdesc lang="en">Health check to run once</shortdesc>
<content type="string" default=""/>
</parameter>
</parameters>
<actions>
<action name="start" timeout="60s"/>
<action name="stop" timeout="20s"/>
<action name="monitor" timeout="20s" interval="5s" depth="0"/>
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

directory=${PCSX_RUN_DIR:-/run/pcsx}/agents
state=$directory/checker.state
log=$directory/checker.log
silence_max=30  # seconds without a heartbeat in the state file

# Succeed if the process $pid is this node's checker.
is_alive() {
    words=
    { read -r words <"/proc/$pid/cmdline"; } 2>/dev/null
    case $words in *pcsx?checker*"$state") ;; *) return 1 ;; esac
}

is_running() {
    [ -f "$state" ] && read -r pid seen <"$state" && is_alive
}

exits_within() {  # exits_within TENTHS-OF-A-SECOND
    left=$1
    while is_alive; do
        [ $((left -= 1)) -ge 0 ] || return 1
        sleep 0.1
    done
}

case $1 in
    meta-data) describe ;;
    validate-all) ;;
    try) exec pcsx-checker try ;;
    start)
        ! is_running || exit 0
        { mkdir -p "$directory" && rm -f "$state" && cd /; } || fail 1 "cannot write to $directory"
        pcsx-checker run "$state" >"$log" 2>&1 &
        until is_running; do
            kill -0 $! 2>/dev/null || fail 1 "the checker exited immediately: $(tail -n 1 "$log")"
            sleep 0.1
        done ;;
    stop)
        if is_running; then
            patience=30
            [ "${PCSX_KILL:-}" != 1 ] || patience=0  # the watchdog is about to fire

            kill "$pid"
            exits_within $patience || kill -KILL "$pid"
            exits_within 100 || fail 1 "the checker (process $pid) did not exit"
        fi
        rm -f "$state" ;;
    monitor)
        if ! is_running; then
            [ -f "$state" ] && [ -s "$log" ] && fail 7 "$(tail -n 1 "$log")"
            exit 7
        fi
        read -r now _ </proc/uptime
        [ $((${now%.*} - seen)) -le $silence_max ] ||
            fail 1 "the checker has been unresponsive for more than $silence_max s" ;;
    *) fail 3 "no such action: '$1'" ;;
esac
