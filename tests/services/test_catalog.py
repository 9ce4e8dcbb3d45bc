"""The services' descriptions are complete and agree, so that no protection is silently missing."""

import re
import subprocess
from collections import Counter
from pathlib import Path

import pytest

from pcsx.agents.invoke import Host
from pcsx.catalog import tables as catalog
from pcsx.catalog.model import parse_key
from pcsx.catalog.tables import AGENTS, SERVICES
from pcsx.services.discovery import import_from_services

DIRECTORY = Path(catalog.DIRECTORY)
SHELL_DIRECTORY = DIRECTORY.parent / "shell/services"


def test_each_folder_is_in_the_catalog():
    folders = {file.parent.name for file in DIRECTORY.glob("*/*.py")}
    assert folders - {"ocf"} <= SERVICES.keys()

    descriptions = {file.stem for file in DIRECTORY.parent.glob("catalog/*.py")}
    assert descriptions - {"__init__", "model", "tables"} == SERVICES.keys()

    folders = {file.parent.name for file in SHELL_DIRECTORY.glob("*/*.py")}
    assert folders - {"databases", "recipes"} <= SERVICES.keys()


def test_each_agent_is_described_once():
    counts = Counter(agent.name for service in SERVICES.values() for agent in service.agents)
    assert [name for name, count in counts.items() if count > 1] == []


def test_agents_of_one_type_agree_on_what_applies_by_type():
    traits = {(agent.type, agent.keeps_data, agent.port, agent.provides) for agent in AGENTS}
    counts = Counter(type for type, *_ in traits)
    assert [type for type, count in counts.items() if count > 1] == []


def test_pattern_for_stateful_types_contradicts_no_description():
    for agent in AGENTS:
        is_stateful = re.fullmatch(rf"(?i)({catalog.STATEFUL_TYPES})([-@.].*)?", agent.type)
        assert bool(is_stateful) == agent.keeps_data, agent.name


def test_each_agent_that_a_recipe_names_is_described():
    sources = "".join(file.read_text() for file in DIRECTORY.glob("*/build*.py"))
    used = set(re.findall(r'"(ocf:\w+:[\w-]+)"', sources)) - {"ocf:PROVIDER:TYPE"}
    assert len(used) > 15
    assert used - {agent.name for agent in AGENTS} == set()


def test_checks_and_problems_name_only_agents_of_their_own_service():
    """Otherwise a misspelled name would never match a resource."""
    definitions = [(module, module.CHECKS) for module in import_from_services("readiness")]
    definitions += [(module, module.PROBLEMS) for module in import_from_services("problems")]

    for module, definition in definitions:
        agents = SERVICES[module.__name__.split(".")[2]].agents
        tables = [table for table in definition if isinstance(table, dict | tuple)]
        for name in (name for table in tables for name in table if isinstance(name, str)):
            standard, _, type = parse_key(name)
            is_unit = standard != "ocf" and any(agent.type == type for agent in agents)
            assert is_unit or any(agent.name == name for agent in agents), name


def test_descriptions_agree_with_the_files_of_their_folders():
    for name, service in SERVICES.items():
        folder = DIRECTORY / name
        programs = [agent.program for agent in service.agents if agent.program]
        has_adapter = any(agent.has_adapter or agent.has_write_probe for agent in service.agents)

        assert all((folder / program).is_file() for program in programs), name
        assert (folder / "agent").is_dir() == ("agent/__main__.py" in programs), name
        assert (folder / "adapter.py").exists() == has_adapter, name
        assert any(SHELL_DIRECTORY.glob(f"{name}/commands*")) == bool(service.command_summary), name
        # As a package, such a module would not be found.
        assert not any((folder / n).is_dir() for n in ("readiness", "problems")), name
        assert not (SHELL_DIRECTORY / name / "recipe").is_dir(), name


@pytest.mark.parametrize("type", sorted(catalog.BUNDLED_PROGRAMS))
def test_bundled_agent_needs_no_third_party_package(type):
    argv = Host().bundled(catalog.BUNDLED_PROGRAMS[type])
    assert b"<resource-agent" in subprocess.check_output([*argv, "meta-data"])
