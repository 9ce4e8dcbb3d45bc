"""Helpers that `test_recipes.py` shares with other tests."""

from __future__ import annotations

import fnmatch
import json

from pcsx.readiness.machine.facts import MachineFacts
from pcsx.shell.services.recipes.catalog import RECIPES
from pcsx.shell.services.recipes.survey import NodeSurvey

DEBIAN = {"/etc/os-release": "ID=debian"}
ADDRESSES = [{"ifname": "eth0", "addr_info": [{"local": "192.0.2.1", "prefixlen": 24}]}]


def machine(name: str, files: dict[str, str], *, enabled: str = "", mount: str = "/"):
    """Return a machine with *files*, among them its programs, and one *enabled* unit."""

    def ask(question: str, about: str) -> object:
        query, _, argument = about.partition(" ")
        outputs = {
            "addresses": json.dumps(ADDRESSES),
            "unit": "UnitFileState=enabled" if argument == enabled else "",
            "file-system": files.get(argument, ""),
        }
        kind = "" if about not in files else "device" if about.startswith("/dev/") else "file"
        matches = fnmatch.filter(files, about)
        return {
            "path": {"kind": kind, "mount": mount, "real": about},
            "paths": matches,
            "lines": [line for path in matches for line in files[path].splitlines()],
            "head": files.get(about, ""),
            "program": about if about in files else "",
            "query": {"status": 0, "out": outputs.get(query, ""), "err": ""},
        }[question]

    return MachineFacts(name, ask)


def surveyed(words: str, *nodes: MachineFacts) -> tuple[str, list]:
    """Return the text of the recipe in *words*, and the findings about *nodes*."""
    name, *pairs = words.split()
    recipe = RECIPES[name]
    survey = NodeSurvey(recipe, nodes)
    values, findings = survey.defaults({"id": "x"} | dict(pair.split("=") for pair in pairs))
    values = recipe.template_variables(values)
    return recipe.render(values), [*findings, *survey.findings(values)]
