"""boothd at two sites and an arbitrator, set up by the commands of the manual."""

import shutil
import time

import pytest

from tests.figures import Figure
from tests.machines import readme
from tests.machines.callers.support import found, is_up
from tests.machines.cluster import Cluster
from tests.machines.rig import NET, until
from tests.machines.scenario import PATIENCE_S

pytestmark = pytest.mark.live

SITES = {"n1": f"{NET}.51", "n2": f"{NET}.52"}
"""Each is a cluster of its own, with an address for booth."""
ARBITRATOR = "n3"
EXPIRE_S = 30


def manual(start: str) -> str:
    """Return the manual's command that begins with *start*, with these machines' addresses."""
    (line,) = (line for _, line in readme.page("configure/multi-site") if line.startswith(start))
    return line.replace("198.51.100.", f"{NET}.").replace("203.0.113.", f"{NET}.")


def test_the_ticket_moves_after_the_loss_of_a_site(waiting_nodes: Cluster, figure: Figure):
    machines = waiting_nodes.machines
    run = waiting_nodes.run

    def serving() -> list[str]:
        return list(filter(is_serving, SITES))

    def ticket(site: str, name: str) -> str:
        return run(f"crm_ticket -t sales -G {name} --quiet", site).strip()

    def is_serving(site: str) -> bool:
        return "Started" in run("pcsx resource status shop", site)

    def bring_back(site: str) -> None:
        machines.power_on(site)
        until(lambda: is_up(machines, site), PATIENCE_S, f"{site} has power")
        run("systemctl start pcsx", site)
        until(
            lambda: "Started" in run("pcsx resource status booth-booth-service", site),
            PATIENCE_S,
            f"boothd runs at {site}",
        )

    machines.everywhere("rm -f /etc/booth/booth.*")
    run(manual("pcsx booth setup"))
    timing = f"{EXPIRE_S} timeout=2 retries=4 acquire-after=0"
    run(manual("pcsx booth ticket add").replace("600", timing))
    run("tar -C /etc -cf /host/booth.tar booth")
    for node in machines.nodes[1:]:
        shutil.copy(machines.folder("n1") / "booth.tar", machines.folder(node))
    machines.everywhere("tar -C /etc -xf /host/booth.tar")
    run("systemctl start booth@booth", ARBITRATOR)
    for site, address in SITES.items():
        found(waiting_nodes, f"site-{site}", [site])
        run(
            "pcsx property set stonith-enabled=false && "
            "pcsx resource create shop ocf:heartbeat:Dummy --disabled && "
            "pcsx constraint ticket add sales shop loss-policy=stop && "
            "pcsx resource enable shop",
            site,
        )
        create = manual("pcsx booth create").replace(SITES["n1"], address)
        run(f"{create} --wait={PATIENCE_S}", site)
    assert "booth grant sales" in run("pcsx why shop")

    # So far without `pcsx compat install`: boothd finds the tools as its agent does.
    run(manual("booth grant"))
    until(lambda: is_serving("n1"), PATIENCE_S, "the first site serves")
    machines.everywhere("pcsx compat install")
    assert serving() == ["n1"]

    # A new boothd reads its ticket back, and renews it.
    expiry = int(ticket("n1", "expires"))
    since = run("date +@%s").strip()
    run(f"pcsx resource restart booth-booth-service --wait={PATIENCE_S}")
    until(lambda: int(ticket("n1", "expires")) > expiry + EXPIRE_S, PATIENCE_S, "it is renewed")
    journal = run(f"journalctl --no-pager --since {since} -t boothd-site")
    assert "daemon started" in journal and "crm_ticket xml" not in journal
    assert serving() == ["n1"]

    machines.cut_power("n1")
    seconds = until(lambda: is_serving("n2"), PATIENCE_S, "the second site serves")
    figure("booth", f"a site is lost, and its ticket expires within {EXPIRE_S} s", seconds)

    # The first site returns with the ticket in its log. It must not use it.
    since = run("date +@%s", "n2").strip()
    bring_back("n1")
    until(
        lambda: SITES["n2"] in machines.run("n1", "booth list", check=False).out,
        PATIENCE_S,
        "the first site learns the ticket's owner",
    )
    assert serving() == ["n2"]
    assert "start shop" not in run(f"journalctl --no-pager --since {since} -u pcsx")

    # The service also returns after a short stop of the site that holds the ticket.
    run("booth revoke sales", "n2")
    until(lambda: not serving(), PATIENCE_S, "no site serves")
    run("booth grant sales")
    until(lambda: is_serving("n1"), PATIENCE_S, "the first site serves again")
    run("pcsx cluster stop --all && pcsx cluster start --all")
    until(lambda: len(serving()) == 1, PATIENCE_S, "one site serves")

    # A site that was away when the ticket was revoked does not take it.
    (owner,) = serving()
    (away,) = set(SITES) - {owner}
    machines.cut_power(away)
    run("booth revoke sales", owner)
    until(lambda: not is_serving(owner), PATIENCE_S, "no site serves")
    bring_back(away)
    time.sleep(EXPIRE_S)
    assert serving() == []
