"""The list of recipes agrees with the manual, and Galera's recipe keeps an existing login."""

import re
from pathlib import Path

import pytest

from pcsx.shell.services.recipes.catalog import RECIPES
from tests.pe.small import primitive
from tests.services.recipes.recipes_support import render


def test_manual_lists_only_existing_recipes_and_marks_the_experimental_ones():
    page = (Path(__file__).parents[3] / "docs/services/recipes.md").read_text()
    rows = dict(re.findall(r"(?m)^\|[^|]+\| `([\w-]+)`( \(experimental\))? \|.+\|.+\|$", page))
    assert len(rows) >= 13
    for name, mark in rows.items():
        assert RECIPES[name].is_experimental == bool(mark), name


@pytest.mark.parametrize(
    ("existing", "given", "user"),
    [("other", "", "mysql"), ("db-server", "", ""), ("db-server", "watcher", "watcher")],
)
def test_galera_changes_the_login_of_an_existing_database_only_if_asked(existing, given, user):
    text = render("galera id=db nodes=a,b,c", resources=primitive(existing), monitor_user=given)
    assert re.findall(r"(?:check_user|--reuid)=(\w+)", text) == ([user] * 2 if user else [])
