#!/bin/sh
# Runs a systemd unit as a resource: UNIT ACTION, with the exit codes of an OCF agent.

# The output of systemctl is parsed. The unit itself inherits nothing from this script.
export LC_ALL=C

unit=$1
case $unit in
    *.service | *.socket | *.mount | *.timer | *.path | *.target) ;;
    *) unit=$unit.service ;;
esac
run=${PCSX_UNIT_RUN_DIR:-/run/systemd/system}
dropin=$run/$unit.d

exit_reason() {
    echo "ocf-exit-reason:$1" >&2
}

# Prints one property of the unit; fails if systemd is not responding.
property() {
    systemctl show --property="$1" --value -- "$unit" 2> /dev/null
}

# Succeeds if the unit can be started. If not, it may still be running: its file may have been removed
# or masked since its start.
startable() {
    state=$(property LoadState) || { exit_reason "systemd is not responding"; exit 1; }
    case $state in
        '' | not-found | error | masked | bad-setting) return 1 ;;
    esac
}

# While the cluster manages the unit, systemd must not restart it, and at shutdown of the machine must
# not stop it before the cluster does.
add_dropin() {
    mkdir -p "$dropin" || return 1
    {
        printf '[Unit]\nDescription=Cluster controlled %s\nBefore=pcsx.service\n' "$unit"
        case $unit in
            *.service) printf '[Service]\nRestart=no\n' ;;
        esac
    } > "$dropin/zz-pcsx.conf" || return 1
    systemctl daemon-reload
}

remove_dropin() {
    # Releases up to 0.3 wrote 50-pcsx.conf, which an override.conf overrides.
    [ -f "$dropin/zz-pcsx.conf" ] || [ -f "$dropin/50-pcsx.conf" ] || return 0
    rm -f "$dropin/zz-pcsx.conf" "$dropin/50-pcsx.conf"
    rmdir "$dropin" 2> /dev/null
    systemctl daemon-reload
}

# Waits while the unit changes its state; the caller enforces the time limit.
wait_until_settled() {
    while :; do
        active=$(property ActiveState) || { exit_reason "systemd is not responding"; exit 1; }
        case $active in
            activating | deactivating) sleep 0.5 ;;
            *) return ;;
        esac
    done
}

# No unit can run unless systemd is the first process (sd_booted(3)). So a stop succeeds: if it failed,
# the machine would be fenced.
if [ ! -d "$run" ]; then
    [ "$2" = stop ] && exit 0
    exit_reason "systemd is not running on this machine, so the unit $unit is not available"
    exit 5
fi

case $2 in
    start)
        startable || { exit_reason "$unit cannot be started: its unit file is $state"; exit 5; }
        add_dropin || { exit_reason "cannot write $dropin"; exit 1; }
        # The daemon revokes this permit once the unit has stopped (common/start_guards.py).
        [ ! -f "/etc/systemd/system/$unit.d/zz-pcsx-guard.conf" ] ||
            install -D -m 644 /dev/null "/run/pcsx/started-by-the-cluster/$unit"
        systemctl start -- "$unit" || { exit_reason "$unit did not start"; exit 1; }
        wait_until_settled
        [ "$active" = active ] || { exit_reason "$unit is $active"; exit 1; } ;;
    stop)
        active=$(property ActiveState) || { exit_reason "systemd is not responding"; exit 1; }
        [ "$active" != inactive ] || startable || { remove_dropin; exit 0; }
        # The drop-in lets the unit stop after pcsx. Ignore that order if systemd is stopping pcsx.
        mode=replace
        [ "$(systemctl is-active pcsx.service 2> /dev/null)" != deactivating ] ||
            mode=ignore-dependencies
        systemctl stop --job-mode="$mode" -- "$unit" || { exit_reason "$unit did not stop"; exit 1; }
        wait_until_settled
        case $active in
            active | reloading) exit_reason "$unit is still $active"; exit 1 ;;
        esac
        # A timer's job must not overlap the one that the next node starts.
        case $unit in
            *.timer) job=$(property Unit)
                [ -z "$job" ] || [ -d "$run/$job.d" ] || systemctl stop -- "$job" 2> /dev/null ;;
        esac
        remove_dropin ;;
    monitor | status)
        wait_until_settled
        case $active in
            active | reloading | refreshing) exit 0 ;;
            *) exit 7 ;;
        esac ;;
    reload) systemctl reload -- "$unit" || exit 1 ;;
    *) exit_reason "no such action: '$2'"; exit 3 ;;
esac
exit 0
