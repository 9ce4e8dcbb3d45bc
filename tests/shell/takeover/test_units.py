"""A takeover refuses the systemd units that depend on the cluster manager that it replaces."""

import subprocess
from pathlib import Path

import pytest

import pcsx
from pcsx.cib.document import Cib
from pcsx.errors import Finding
from pcsx.shell.takeover import units

AGENT = Path(pcsx.__file__).parent / "agents/bundled/pacemaker.sh"
REVERSE = {
    "Requires": "RequiredBy",
    "Requisite": "RequisiteOf",
    "BindsTo": "BoundBy",
    "PartOf": "ConsistsOf",
    "StopPropagatedFrom": "PropagatesStopTo",
}
STACK = (
    "pacemaker.service Requires corosync.service",
    "sbd.service PartOf corosync.service",
    "corosync-qdevice.service Requires corosync.service",
    "multi-user.target Wants pacemaker.service",
)
# Answers `systemctl show` from a file for each unit, and then runs the agent.
SYSTEMCTL = """
systemctl() {
    cut='s/^//'
    [ "$2" != --value ] || { cut='s/^[^=]*=//'; shift; }
    wanted=$(echo "${2#--property=}" | tr , '|')
    shift 3
    for name; do grep -E "^($wanted)=" "./$name" | sed "$cut"; echo; done
}
. "$AGENT"
"""


@pytest.fixture
def check(tmp_path: Path):
    def run(*lines: str, managed="", inactive="", manager=units.PACEMAKER) -> list[Finding]:
        """Check a node with the dependencies *lines*, each of the form `UNIT KIND TARGET`."""
        edges = [line.split() for line in (*STACK, *lines)]
        edges += [[target, REVERSE[kind], unit] for unit, kind, target in edges if kind in REVERSE]
        for name in {*manager.units, *(name for edge in edges for name in edge[::2])}:
            state = "inactive" if name == inactive else "active"
            text = f"Id={name}\nActiveState={state}\n"
            for kind in {kind for unit, kind, _ in edges if unit == name}:
                targets = (edge[2] for edge in edges if edge[:2] == [name, kind])
                text += f"{kind}={' '.join(targets)}\n"
            (tmp_path / name).write_text(text)
        environment = {
            "AGENT": str(AGENT),
            "OCF_RESKEY_managed": managed,
            "OCF_RESKEY_stopped": " ".join(manager.units),
        }
        command = ("/bin/sh", "-c", SYSTEMCTL, "sh", "show-units")
        shown = subprocess.check_output(command, cwd=tmp_path, env=environment, text=True)
        return list(units.check_units("n2", units.parse_units(shown), managed.split(), manager))

    return run


@pytest.mark.parametrize("kind", [*REVERSE, "Wants", "Upholds"])
@pytest.mark.parametrize("target", units.PACEMAKER.units)
def test_resource_is_refused_even_where_it_is_not_running(check, kind: str, target: str):
    (error,) = check(f"app.service {kind} {target}", managed="app.service", inactive="app.service")
    assert (error.code, error.subject, error.force) == ("takeover-unit", "app.service", "")
    assert "app.service on n2" in error.text and f"remove {kind}={target}" in error.hint


@pytest.mark.parametrize("kind", ["PartOf", "Wants"])
def test_indirect_dependency_names_the_unit_to_change(check, kind: str):
    lines = (f"app.service {kind} a.target", "a.target Requires corosync.service")
    (error,) = check(*lines, managed="app.service", inactive="a.target")
    assert error.subject == "app.service" and "systemctl cat a.target" in error.hint


@pytest.mark.parametrize("kind", REVERSE)
def test_other_unit_is_refused_only_while_it_is_running(check, kind: str):
    line = f"other.service {kind} pacemaker.service"
    assert [error.subject for error in check(line)] == ["other.service"]
    assert check(line, inactive="other.service") == []


def test_harmless_dependencies_are_accepted(check):
    lines = (
        "app.service After pacemaker.service",
        "app.service Wants multi-user.target",
        "app.service Wants loop.service",
        "loop.service Wants app.service",
        "other.service Wants pacemaker.service",
    )
    assert check(*lines, managed="app.service") == []


def test_way_back_refuses_a_resource_that_depends_on_pcsx(check):
    lines = ("app.service BindsTo pcsx.service", "pcsx.service Requires pcsx-sbd.service")
    (error,) = check(*lines, managed="app.service", manager=units.PCSX)
    assert "it has BindsTo=pcsx.service" in error.text


def test_aliases_and_quoted_names_are_followed():
    shown = (
        'Id=app.service\nNames=app.service alias.service\nRequires=-.mount "a\\\\x2db.mount"\n\n'
        "Id=a\\x2db.mount\nActiveState=inactive\nRequires=corosync.service\n"
    )
    (error,) = units.check_units("n1", units.parse_units(shown), ["alias.service"], units.PACEMAKER)
    assert error.subject == "app.service"


def test_units_of_templates_and_init_scripts_are_managed():
    cib = Cib.from_bytes(
        b'<cib><configuration><resources><template id="t" class="systemd" type="a.socket"/>'
        b'<primitive id="b" class="service" type="b"/><primitive id="c" class="lsb" type="c"/>'
        b'<primitive id="d" class="ocf" provider="x" type="d"/></resources></configuration></cib>'
    )
    assert units.managed_units(cib) == ["a.socket", "b.service", "c.service"]
