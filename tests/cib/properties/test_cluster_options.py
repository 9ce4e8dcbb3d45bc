"""One typed value of the cluster's options serves the scheduler, the daemon and the shell."""

import re
from dataclasses import fields
from datetime import UTC, datetime
from pathlib import Path

import pytest

import pcsx
from pcsx.cib.document import Cib
from pcsx.cib.edit.properties import properties, set_properties
from pcsx.cib.nodes.fencing import devices_of
from pcsx.cib.properties.attributes import property_of, with_property
from pcsx.cib.properties.cluster_options import (
    DEFAULTS,
    ClusterOptions,
    QuorumPolicy,
    cluster_options,
)
from pcsx.cib.properties.options import CLUSTER, Kind
from pcsx.cib.resources.stop_time import stop_rules_of
from pcsx.cib.security import access
from pcsx.cib.validation.configuration import check
from pcsx.pe.read.working_set import working_set

NOW = datetime(2026, 6, 1, tzinfo=UTC)
PAST = '<rule id="r"><date_expression id="d" operation="lt" end="2020-01-01"/></rule>'
PRESENT = '<rule id="r"><date_expression id="d" operation="lt" end="2030-01-01"/></rule>'


def block(id, pairs, rule="", score=""):
    given = (word.split("=") for word in pairs.split(";") if word)
    inside = "".join(f'<nvpair id="{id}-{n}" name="{n}" value="{v}"/>' for n, v in given)
    scored = f' score="{score}"' if score else ""
    return f'<cluster_property_set id="{id}"{scored}>{rule}{inside}</cluster_property_set>'


def cib_of(*blocks, schema="pacemaker-3.9"):
    text = f"""<cib validate-with="{schema}" have-quorum="1"><configuration><crm_config>
      {"".join(blocks)}</crm_config><nodes/><resources/><constraints/></configuration><status/></cib>"""
    return Cib.from_bytes(text.encode())


def own(pairs):
    return block("cib-bootstrap-options", pairs)


def codes(cib):
    return [finding.code for finding in check(cib)]


def other_value(option):
    """Return a valid value that is not the default."""
    texts = {Kind.BOOLEAN: ("true", "false"), Kind.CHOICE: option.choices}.get(option.kind, ("7",))
    return next(text for text in texts if option.value_of(text) != option.value_of(None))


@pytest.mark.parametrize("name", [name for name in CLUSTER if not CLUSTER[name].internal])
def test_each_option_has_its_effect_or_says_that_it_has_none(name):
    option = CLUSTER[name]
    cib = cib_of(own(f"{name}={other_value(option)}"))
    assert (cluster_options(cib) != DEFAULTS) != bool(option.why_ignored)
    is_idle = bool(option.why_ignored) or name == "unsafe-two-node"  # that needs a second option
    assert codes(cib) == (["option-no-effect"] if is_idle else [])
    assert option.text.startswith("No effect") == bool(option.why_ignored)


def test_each_field_is_used_and_the_daemon_uses_only_options_without_rules():
    root = Path(pcsx.__file__).parent
    uses = re.compile(r"(?:options|cluster_options\([^()]*\))\.(\w+)")
    used = {
        path.relative_to(root).as_posix(): set(uses.findall(path.read_text()))
        for path in root.rglob("*.py")
    }
    names = {field.name for field in fields(ClusterOptions)}
    # crm_mon prints the options of the scheduler's working set, for which rules are evaluated.
    acting = {
        path: each for path, each in used.items() if not path.startswith(("shell/", "tools/mon/"))
    }
    assert names - set().union(*acting.values()) == set()
    planners = ("pe/", "readiness/", "change/impact/")
    by_daemon = names & set().union(*(v for k, v in acting.items() if not k.startswith(planners)))
    by_daemon.discard("cluster_delay_ms")  # a margin for answers, which any of its values gives
    for name in (name for name, option in CLUSTER.items() if option.name == name):
        if not (CLUSTER[name].clockless or CLUSTER[name].safer or CLUSTER[name].internal):
            options = cluster_options(cib_of(own(f"{name}={other_value(CLUSTER[name])}")))
            assert {f for f in by_daemon if getattr(options, f) != getattr(DEFAULTS, f)} == set()


def fencing_for_all(cib):
    """Return whether fencing is enabled; all readers must agree."""
    shown = property_of(cib, "stonith-enabled") or "true"
    seen = {
        cluster_options(cib).fencing_enabled,
        working_set(cib, NOW).options.fencing_enabled,
        devices_of(cib).enabled,
        shown.strip().lower() == "true",
    }
    assert len(seen) == 1
    return seen.pop()


@pytest.mark.parametrize(
    ("blocks", "enabled"),
    [
        ([block("b", "stonith-enabled=false", "", 2), block("a", "stonith-enabled=true")], False),
        ([own("stonith-enabled=true"), block("b", "stonith-enabled=false", score="inf")], True),
        ([block("a", "stonith-enabled=true"), block("b", "stonith-enabled=false")], False),
        ([own("stonith-enabled=true;fencing-enabled=false")], False),
        ([own("stonith-enabled= FALSE ")], False),
        ([own("stonith-enabled=#default")], True),
        ([block("w", "stonith-enabled=false", PAST)], True),
        ([block("w", "stonith-enabled=false", PRESENT)], True),
        ([own("fencing-enabled=false"), block("w", "stonith-enabled=true", PAST)], True),
    ],
)
def test_all_readers_agree_whether_fencing_is_enabled(blocks, enabled):
    cib = cib_of(*blocks)
    assert fencing_for_all(cib) is enabled
    for name in ("stonith-enabled", "fencing-enabled"):
        for wanted in (True, False):
            for changed in (
                set_properties(cib, {name: str(wanted).lower()}),
                with_property(cib, name, str(wanted).lower()),
            ):
                assert fencing_for_all(changed) is wanted
                assert codes(changed) == []
        assert properties(set_properties(cib, {name: ""})) == {}


def test_an_old_name_of_an_old_schema_counts_for_the_daemon_too():
    cib = cib_of(own("stonith_enabled=false"), schema="pacemaker-1.2")
    assert not cluster_options(cib).fencing_enabled
    assert not working_set(cib, NOW).options.fencing_enabled


def test_a_pair_may_refer_to_another():
    referring = '<cluster_property_set id="b"><nvpair id-ref="a-x" name="enable-acl"/>'
    assert access.is_enabled(cib_of(block("a", "x=true"), referring + "</cluster_property_set>"))


def test_choices_are_read_in_any_case_and_by_their_other_words():
    cib = cib_of(own("unfenced-takeover=Never;no-quorum-policy=SUICIDE;stonith-action=PowerOff"))
    assert stop_rules_of(cib).takeover == "never"
    assert working_set(cib, NOW).options.no_quorum_policy is QuorumPolicy.FENCE
    assert devices_of(cib).action == "off"


@pytest.mark.parametrize("name", [name for name in CLUSTER if CLUSTER[name].clockless])
def test_an_option_of_the_daemon_takes_no_rule(name):
    cib = cib_of(block("w", f"{name}={other_value(CLUSTER[name])}", PRESENT))
    assert "option-rule" in codes(cib)
    if not CLUSTER[name].follows_clock:
        assert cluster_options(cib, NOW) == cluster_options(cib)


@pytest.mark.parametrize("rule", [PAST, PRESENT])
def test_a_stored_rule_is_read_the_safe_way(rule):
    careless = "enable-acl=false;unsafe-two-node=true;no-quorum-policy=ignore"
    careful = "enable-acl=true;unsafe-two-node=false;no-quorum-policy=stop"
    for plain, ruled in ((careless, careful), (careful, careless)):
        options = cluster_options(cib_of(block("a", plain), block("w", ruled, rule, 9)), NOW)
        assert options.enable_acl
        assert not options.unsafe_two_node
        assert options.no_quorum_policy is QuorumPolicy.STOP


def test_a_stored_window_of_maintenance_is_obeyed_and_never_counts_as_stopped():
    for rule, is_now in ((PAST, False), (PRESENT, True)):
        cib = cib_of(block("w", "maintenance-mode=true", rule))
        assert working_set(cib, NOW).options.maintenance_mode is is_now
        assert not stop_rules_of(cib).stops


def test_startup_fencing_counts_as_enabled_without_a_time_if_a_rule_can_enable_it():
    cib = cib_of(block("a", "startup-fencing=false"), block("w", "startup-fencing=true", PAST, 9))
    assert cluster_options(cib).startup_fencing
    assert not cluster_options(cib, NOW).startup_fencing and codes(cib) == []


def test_an_option_of_the_scheduler_follows_its_rule():
    cib = cib_of(block("w", "stop-all-resources=true", PRESENT))
    work = working_set(cib, NOW)
    assert work.options.stop_all
    assert work.rule_changes_s == [int(datetime(2030, 1, 1, tzinfo=UTC).timestamp())]
    assert not cluster_options(cib, NOW.replace(year=2031)).stop_all
    assert codes(cib) == []


def test_ignoring_quorum_says_that_it_starts_nothing_unless_the_pair_is_unsafe():
    assert codes(cib_of(own("no-quorum-policy=ignore"))) == ["option-no-effect"]
    assert codes(cib_of(own("no-quorum-policy=ignore;unsafe-two-node=true"))) == []


def test_a_value_that_never_counts_is_reported():
    (finding,) = check(cib_of(own("stonith-enabled=true;fencing-enabled=false")))
    assert finding.text.startswith("stonith-enabled=true in cib-bootstrap-options has no effect")


def test_a_new_value_does_not_come_under_a_rule():
    cib = set_properties(cib_of(block("w", "batch-limit=1", PAST)), {"migration-limit": "3"})
    assert cluster_options(cib, NOW).migration_limit == 3


def test_an_agents_property_is_changed_where_the_agent_reads_it():
    cib = cib_of(own("no-quorum-policy=stop"), block("redis_replication", "db_REPL_INFO=n1"))
    changed = set_properties(cib, {"db_REPL_INFO": "n2"})
    assert property_of(changed, "db_REPL_INFO", "redis_replication") == "n2"
    assert len(changed.tree.xpath("//nvpair[@name='db_REPL_INFO']")) == 1
