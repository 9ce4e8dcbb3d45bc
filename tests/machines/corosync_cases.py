"""The output of Corosync's own tools on machines, compared with the recorded cases.

    python -m tests.machines.corosync_cases [one] [two] [three]

makes a cluster of that size with a GFS2, asks, cuts the power of its last node, and asks again. It
prints each difference that the cases' README does not allow, and ends with status 1 if any.

The values of a single node are in `corosync_one.txt`. `… corosync_cases record` runs a Corosync on
one machine, and writes them anew.
"""

import difflib
import importlib.util
import re
import sys
from pathlib import Path
from typing import Any, Final

from tests.machines.bare import NAME, PLACE, BareCluster
from tests.machines.rig import Machines, missing, until
from tests.recorded import RECORDED

CASES: Final = RECORDED / "corosync-api"
SIZES: Final = {"one": 1, "two": 2, "three": 3}
ONE: Final = Path(__file__).with_name("corosync_one.txt")
_END: Final = "----end-of-a-command"
_OWN: Final = re.compile(
    r"^(internal_configuration|logging|resources\.(system|watchdog_timeout)|totem\.(crypto_|interface)"
    r"|runtime\.(blackbox|config|services|votequorum|force_gather))"
)
"""Keys of Corosync's own parts, which may be absent."""


PEER: Final = f"""
mkdir -p /etc/corosync /var/lib/corosync {PLACE}
cat >/etc/corosync/corosync.conf <<'END'
totem {{
  version: 2
  cluster_name: {NAME}
  transport: knet
  crypto_cipher: none
  crypto_hash: none
}}
nodelist {{
  node {{
    nodeid: 1
    name: n1
    ring0_addr: 10.77.0.1
  }}
}}
quorum {{
  provider: corosync_votequorum
}}
END
(setsid corosync -f >/mnt/corosync.log 2>&1 </dev/null &)
until corosync-quorumtool -s 2>/dev/null | grep -q '^Quorate: *Yes'; do sleep 0.5; done
(setsid dlm_controld -D -K >/mnt/dlm.log 2>&1 </dev/null &)
until dlm_tool status 2>/dev/null | grep -q 'node 1 M'; do sleep 0.5; done
mkfs.gfs2 -q -O -p lock_dlm -t {NAME}:data -j 1 -J 8 /dev/ubda
mount -t gfs2 /dev/ubda {PLACE}
"""
"""Commands that start a Corosync, the lock manager and a GFS2 on one machine."""


def _recorder() -> Any:
    spec = importlib.util.spec_from_file_location("record", CASES / "record.py")
    assert spec is not None and spec.loader is not None
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


def outputs(machines: Machines) -> dict[str, str]:
    """Return what each of the recorder's commands prints on the first node, normalised."""
    recorder = _recorder()
    # One script: on these machines a command of its own takes a second.
    ends = f"echo; echo '# status' $status; echo {_END}"
    lines = [f"( {line}\n) 2>&1; status=$?; {ends}\n" for line in recorder.COMMANDS.values()]
    texts = machines.run(machines.nodes[0], "".join(lines)).out.split(f"{_END}\n")
    found = {}
    for (name, line), text in zip(recorder.COMMANDS.items(), texts, strict=False):
        for pattern, plain in recorder.NORMAL:
            text = re.sub(pattern, plain, text)
        found[name] = f"$ {line}\n{text}"
    return found


def differences(cluster: BareCluster, case: str) -> list[str]:
    """Return the lines in which the tools' output on the first node differs from the *case*."""
    found: list[str] = []
    for name, text in outputs(cluster.machines).items():
        if case == "one":
            section = ONE.read_text().partition(f"[{name}]\n")[2].partition("\n[")[0]
            pair = section.splitlines(), _values(name, text)
        else:
            wanted = (CASES / case / f"{name}.txt").read_text()
            pair = _allowed(name, wanted), _allowed(name, text)
        found += difflib.unified_diff(*pair, f"{case}/{name}: Corosync", "pcsx", lineterm="")
    return found


def _values(name: str, text: str) -> list[str]:
    """Return the values in the output of a command, without headings and labels."""
    lines = [line.replace("\0", "") for line in _allowed(name, text) if not line.startswith("$")]
    rows = [re.sub(r"^[^:=]*: +", "", line) for line in lines]
    return [" ".join(row.split()) for row in rows if re.search(r"[\d=]|^\w+$", row)]


def record_one() -> None:
    """Write the values that a Corosync on one machine gives to its tools."""
    with Machines(1, "corosync", bare=True) as machines:
        machines.run("n1", PEER)
        sections = [
            "\n".join((f"[{name}]", *_values(name, text), ""))
            for name, text in outputs(machines).items()
        ]
    ONE.write_text("".join(sections))


def _allowed(name: str, text: str) -> list[str]:
    """Return the lines without what may differ; see the cases' README."""
    lines = [line for line in text.splitlines() if line]
    if name == "cmapctl":
        return [line for line in lines if not _OWN.match(line)]
    if name.startswith("cpgtool"):
        return sorted(" ".join(line.split()) for line in lines)  # process ids have any length
    return [re.sub(r"mtu: \d+", "mtu: N", line) for line in lines]


def lose(cluster: BareCluster, lost: str) -> float:
    """Cut the power of a node, and wait until the lock manager knows that it is fenced.

    Return the seconds that it took.
    """
    with cluster.machines.unplugged(lost):
        return wait_for_fencing(cluster, lost)


def wait_for_fencing(cluster: BareCluster, lost: str) -> float:
    """Wait until the lock manager goes on without a lost node; return the seconds."""
    other = next(node for node in cluster.nodes if node != lost)
    pattern = rf"node {lost[1:]} X.* fence [1-9][\s\S]*failed 1"
    return until(
        lambda: re.search(pattern, cluster.run("dlm_tool status; dlm_tool ls", other)),
        180,
        f"the lock manager goes on without {lost}",
    )


def compared(size: str) -> dict[str, list[str]]:
    """Return the differences in each case of a new cluster of *size*, also after a loss."""
    with Machines(SIZES[size], "corosync", bare=True) as machines:
        cluster = BareCluster(machines)
        cluster.boot()
        cluster.found()
        cluster.share_disk()
        found = {size: differences(cluster, size)}
        if size != "one":
            lose(cluster, cluster.nodes[-1])
            found[f"{size}-lost"] = differences(cluster, f"{size}-lost")
    return found


def main(names: list[str]) -> int:
    """Compare the cases that are named, or all."""
    if reason := missing():
        sys.exit(reason)
    if names == ["record"]:
        record_one()
        return 0
    failed = 0
    for name in names or SIZES:
        for case, found in compared(name).items():
            print(f"{case}: {'as recorded' if not found else ''}", *found, sep="\n")
            failed += bool(found)
    return bool(failed)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
