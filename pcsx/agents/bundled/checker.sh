#!/bin/sh
# Keeps the process running that does all checks of a node (pcsx.checker).
# A monitor starts no other program.

describe() {
    cat <<'END'
<?xml version="1.0"?>
<resource-agent name="checker" version="1.0">
<version>1.1</version>
<longdesc lang="en">
Runs the checks of all resources on a node, in one process. pcsx creates its clone with the first
check and deletes it with the last: see pcsx resource check.
</longdesc>
<shortdesc lang="en">Runs the checks of resources</shortdesc>
<parameters>
<parameter name="check">
<longdesc lang="en">The check that the action try runs once.</longdesc>
<shortdesc lang="en">Check to try</shortdesc>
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
silence_max=30  # seconds without a sign of life

# Succeed if the process $pid is this node's checker.
lives() {
    words=
    { read -r words <"/proc/$pid/cmdline"; } 2>/dev/null
    case $words in *pcsx?checker*"$state") ;; *) return 1 ;; esac
}

runs() {
    [ -f "$state" ] && read -r pid seen <"$state" && lives
}

ends_within() {  # ends_within TENTHS-OF-A-SECOND
    left=$1
    while lives; do
        [ $((left -= 1)) -ge 0 ] || return 1
        sleep 0.1
    done
}

case $1 in
    meta-data) describe ;;
    validate-all) ;;
    try) exec pcsx-checker try ;;
    start)
        ! runs || exit 0
        { mkdir -p "$directory" && rm -f "$state" && cd /; } || fail 1 "cannot write in $directory"
        pcsx-checker run "$state" >"$log" 2>&1 &
        until runs; do
            kill -0 $! 2>/dev/null || fail 1 "the checker ended at once: $(tail -n 1 "$log")"
            sleep 0.1
        done ;;
    stop)
        if runs; then
            kill "$pid"
            ends_within 30 || kill -KILL "$pid"
            ends_within 100 || fail 1 "the checker (process $pid) does not end"
        fi
        rm -f "$state" ;;
    monitor)
        if ! runs; then
            [ -f "$state" ] && [ -s "$log" ] && fail 7 "$(tail -n 1 "$log")"
            exit 7
        fi
        read -r now _ </proc/uptime
        [ $((${now%.*} - seen)) -le $silence_max ] ||
            fail 1 "the checker hangs for more than $silence_max s" ;;
    *) fail 3 "no such action: '$1'" ;;
esac
