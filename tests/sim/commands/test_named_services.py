"""A service that its agent finds by the resource's id does not run twice after a rename."""

from dataclasses import replace

import pytest

from pcsx.agents.invoke import invocation_of
from pcsx.protocol import Cleanup
from tests.sim.commands.removals_support import Site
from tests.sim.remotes.bundles_support import bundled

APP = "ocf:pcsx:app command=/bin/true"
PODMAN = "ocf:heartbeat:podman image=job"
RENAME = "configure rename job worker"
RECREATE = f"resource delete job; resource create worker {APP}"
MODES = [
    ("maintenance on", "maintenance off"),
    ("maintenance on --node n1", "maintenance off --node n1"),
    ("resource unmanage job", "resource manage worker"),
]


@pytest.fixture
def start(typed, monkeypatch):
    def invoke_dummy(call, *rest):
        return invocation_of(replace(call, agent=("ocf", "pcsx", "dummy")), *rest)

    def start(agent):
        site = Site(typed, "", fencing=False)
        site.type(f"resource create job {agent} --force")
        site.rest()
        assert site.active("job") == ["n1"]
        return site

    monkeypatch.setattr("pcsx.daemon.executor.executor.invocation_of", invoke_dummy)
    return start


@pytest.mark.sample(4)
@pytest.mark.parametrize(("begin", "end"), MODES)
@pytest.mark.parametrize(
    "lines",
    [
        f"{RENAME}; resource refresh job",
        f"resource refresh; {RENAME}",
        RECREATE.replace(";", "; resource refresh;"),
    ],
)
def test_renamed_application_stops_before_it_starts_again(start, typed, begin, end, lines):
    site = start(APP)
    for line in (begin, *lines.split("; "), end):
        typed(site, 1, line)
        site.run(500)
    site.rest()
    assert site.running == {"worker"}
    site.assert_order("stop job", "start worker")


@pytest.mark.sample(2)
@pytest.mark.parametrize(
    ("agent", "line", "is_refused"),
    [
        (PODMAN, RENAME, True),
        (f"{PODMAN} name=job", RENAME, False),
        (PODMAN, "resource delete job", False),
    ],
)
def test_container_is_forgotten_unless_it_would_run_twice(start, agent, line, is_refused):
    site = start(agent)
    site.type("maintenance on")
    site.type(f"{line} --force")
    site.rest()
    call = site.ask(2, Cleanup(refresh=True))
    site.until(lambda: call.done, 5000)
    assert (call.ok is None) == is_refused
    site.rest()
    # The warning tells the administrator to look for the new name before maintenance ends.
    assert ("monitor worker" in site.events) == (line == RENAME and not is_refused)


@pytest.mark.parametrize("lines", [RENAME, RECREATE])
def test_rename_is_refused_if_the_old_name_would_never_stop(start, typed, lines):
    site = start(APP)
    site.type("property set stop-orphan-resources=false")
    results = [typed(site, 1, line) for line in lines.split("; ")]
    site.rest()
    assert site.running == {"job"} and "second time" in results[-1].err


def test_refresh_is_refused_for_a_container_that_was_recreated_before_its_deletion(start, typed):
    site = start(PODMAN)
    for line in ("maintenance on", f"resource create worker {PODMAN}", "resource delete job"):
        site.type(f"{line} --force")
        site.rest()
    assert "second time" in typed(site, 1, "resource refresh job").err


@pytest.mark.slow
def test_renamed_bundle_is_not_forgotten(typed):
    site = bundled()
    for line in ("maintenance on", "resource refresh", "configure rename box crate --force"):
        assert typed(site, 1, line).status == 0
        site.run(3000)
    assert "second time" in typed(site, 1, "resource refresh").err
