"""Every recipe builds what its template did, also from a file, and keeps what 0.7.0 has built."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from pcsx.apps.spec import ServiceSpec
from pcsx.apps.toml_file import ServiceTable, format_table
from pcsx.cib.document import Cib
from pcsx.shell.services.recipes.catalog import RECIPES
from tests.apps import recipe_cases
from tests.apps.file_support import apply, command_of, must_apply
from tests.apps.recipe_cases import CASES, START, list_words
from tests.apps.resources_support import describe, list_settings
from tests.released.tree import RELEASED_VERSION, unpack_released
from tests.shell.support import Shell

_BUILT = Path(__file__).with_name("built_by_templates.crm").read_text()
BUILT = dict(re.findall(r"(?ms)^# (\S+)\n(.*?)(?=^# |\Z)", _BUILT))


def list_definitions(text: str) -> list[list[str]]:
    """Return the words of each definition. Only a group's members have an order."""
    lines = [line.split() for line in text.replace("\\\n", " ").splitlines() if line]
    return [words if words[0] == "group" else sorted(words) for words in lines]


def as_file(words: list[str]) -> str:
    """Return the TOML for the command *words*."""
    spec_type = RECIPES[words[2]].spec_type
    texts = dict(word.split("=", 1) for word in words[3:] if "=" in word)
    return format_table(ServiceTable(words[2], "x", spec_type.parse_texts(texts))) + "\n"


def test_each_recipe_has_a_case():
    assert {line.split()[0] for line in CASES.values()} == RECIPES.keys()


@pytest.mark.parametrize("case", CASES)
@pytest.mark.sample(3)
def test_command_builds_what_its_template_did(shell: Shell, tmp_path: Path, case: str):
    shell.path.write_text(START)
    assert shell("", *list_words(case, tmp_path)).status == 0
    assert list_definitions(describe(shell.cib)) == list_definitions(BUILT[case])


@pytest.mark.parametrize("case", CASES)
@pytest.mark.sample(2)
def test_file_builds_the_same_and_is_exported_unchanged(shell: Shell, tmp_path: Path, case: str):
    shell.path.write_text(START)
    words = list_words(case, tmp_path)
    text = as_file(words)

    must_apply(shell, text, "--force")
    built = re.sub(r"(?m)^# made by .*\n", "", describe(shell.cib))
    assert list_definitions(built) == list_definitions(BUILT[case])

    again = apply(shell, text, "--json").json
    assert (again["changed"], again["findings"]) == (False, [])
    if issubclass(RECIPES[words[2]].spec_type, ServiceSpec):
        assert shell("app export x --show-secrets").out == text


@pytest.fixture(scope="module")
def released(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return a directory with the CIB that the last release writes for each case."""
    place = tmp_path_factory.mktemp("released")
    unpack_released(place)
    program = [sys.executable, recipe_cases.__file__, str(place)]
    environment = os.environ | {"PYTHONPATH": str(place)}
    subprocess.run(program, cwd=place, env=environment, check=True, capture_output=True)
    return place


@pytest.mark.gate
def test_release_built_the_same(released: Path):
    for case in CASES:
        old = describe(Cib.from_bytes((released / f"{case}.xml").read_bytes()))
        assert list_definitions(old) == list_definitions(BUILT[case]), case


@pytest.mark.gate
@pytest.mark.parametrize("case", CASES)
@pytest.mark.sample(2)
def test_service_of_the_release_is_not_changed(shell: Shell, released: Path, case: str):
    shell.path.write_bytes((released / f"{case}.xml").read_bytes())
    before = shell.cib
    words = list_words(case, released)

    ran = shell("", *words, "--idempotent", "--update")
    assert (ran.status, shell.cib) == (0, before), ran.err

    if words[2] == "app":
        ran = must_apply(shell, shell("app export x").out)
        assert shell.cib == before and "manual" not in ran.err

    # The user's own file is stored, which restarts nothing.
    must_apply(shell, as_file(words), "--force")
    assert list_settings(before) <= list_settings(shell.cib)
    added = list_settings(shell.cib) - list_settings(before)
    assert all("meta_attributes" in str(setting) for setting in added)


AS_OPERATOR = """
import sys
from pcsx.cib.document import Cib
from pcsx.cib.edit.resources import set_meta
from pcsx.cib.security.change_rights import forbidden_places
from pcsx.cib.security.secrets import with_stars
from pcsx.cib.security.subject import Subject

cib = Cib.from_bytes(open(sys.argv[1], "rb").read())
planted = set_meta(cib, "shop", {"pcsx-secret-revisions": "{}"})
assert any(forbidden_places(cib, planted, Subject("operator")))
assert b"opaque-word" in cib.to_bytes() and b"opaque-word" not in with_stars(cib).to_bytes()
"""


@pytest.mark.gate
def test_release_protects_the_revisions_and_can_update_the_service(shell: Shell, released: Path):
    def run_released(*words: str) -> str:
        program = [sys.executable, *words]
        return subprocess.run(
            program, cwd=released, check=True, capture_output=True, text=True
        ).stdout

    must_apply(shell, '[app.shop]\ncommand = "/opt/old opaque-word"\n')
    shell.must(
        "app set shop command=/opt/serve",
        "acl role create operate read xpath /cib write xpath //meta_attributes",
        "acl user create operator operate",
        "property set enable-acl=true --force",
    )
    pcsx = ("-m", "pcsx", "-f", str(shell.path))
    assert RELEASED_VERSION in run_released("-m", "pcsx", "--version")

    run_released("-c", AS_OPERATOR, str(shell.path))

    run_released(*pcsx, "recipe", "app", "shop", "command=/opt/new", "--update")
    assert 'command = "/opt/new"' in shell("app export shop").out
    shell.must("app rollback shop 1")
    assert command_of(shell) == "/opt/old opaque-word"
