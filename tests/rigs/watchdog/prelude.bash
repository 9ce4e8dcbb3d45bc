# Prepares the guest of guest.py, which sets MODULES, PYTHON and SOURCE, and defines helpers.
export PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root LANG=C.UTF-8 PYTHONPATH=$SOURCE

# Nothing of the host's own cluster or drivers applies here.
for directory in /etc/pcsx /var/lib/pcsx /etc/modprobe.d /lib/modprobe.d /lib/modules; do
    mkdir -p $directory && mount -t tmpfs -o mode=700 tmpfs $directory
done
mkdir /dev/shm
drivers=/lib/modules/$(uname -r)/kernel/drivers
mkdir -p $drivers/{watchdog,char}
cp $MODULES/kernel/drivers/watchdog/{watchdog,i6300esb,softdog,ib700wdt}.ko $drivers/watchdog
cp -r $MODULES/kernel/drivers/char/ipmi $drivers/char
cp $MODULES/modules.{order,builtin,builtin.modinfo} /lib/modules/$(uname -r)
depmod
busybox hostname n1
busybox ip link set lo up

now() { read -r NOW _ </proc/uptime; }
pcsx() { "$PYTHON" -m pcsx "$@" </dev/null; }
give_up() { echo "GAVE UP: $*"; cat /tmp/pcsx-bug-*.txt 2>/dev/null; busybox poweroff -f; }
must() { "$@" || give_up "$*"; }

# within SECONDS COMMAND...: repeat the command until it succeeds.
within() {
    local end=$((SECONDS + $1))
    shift
    until "$@"; do
        [ $SECONDS -lt $end ] || give_up "$*"
        sleep 1
    done
}

shows() { pcsx stonith watchdog status 2>&1 | tee /dev/console | grep -q -- "$1"; }

start_daemon() {
    "$PYTHON" -m pcsx daemon </dev/null &
    DAEMON=$!
    within 120 test -S /run/pcsx/pcsx.sock
}

stop_daemon() {
    kill $DAEMON
    wait $DAEMON
    rm -f /run/pcsx/pcsx.sock
}

create_cluster() {
    start_daemon
    must pcsx cluster setup prod n1=127.0.0.1 --profile standard --fencing "$1"
}

# Stops the brain, and prints the time since then until the machine is reset.
hang_brain() {
    local heart brain
    heart=$(busybox pidof pcsx-heart)
    for brain in $(cat /proc/$DAEMON/task/$DAEMON/children); do
        [ $brain = "$heart" ] || kill -STOP $brain
    done
    count_until_reset
}

count_until_reset() {
    local began
    now
    began=${NOW/./}
    for _ in {1..300}; do
        sleep 0.1
        now
        echo "ALIVE $(((${NOW/./} - began) * 10)) ms"
    done
    give_up there was no reset
}
