"""Helpers that `test_recipes.py` shares with other tests."""

import fnmatch
import json

from pcsx.apps.configured import ResourceIndex
from pcsx.apps.spec import RecipeSpec
from pcsx.cib.document import Cib
from pcsx.cib.editable import unseal
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.shell.crm.printing import show
from pcsx.shell.services.recipes.catalog import RECIPES
from pcsx.shell.services.recipes.recipe import Site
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


def begin_survey(name: str, *nodes: MachineFacts, resources: str | None = None) -> NodeSurvey:
    """Return a survey for a preview, or for a configuration with *resources* as XML."""
    xml = f"<cib><configuration><resources>{resources or ''}</resources></configuration></cib>"
    cib = Cib.from_bytes(xml.encode())
    site = Site(ResourceIndex(unseal(cib)), nodes, None if resources is None else lambda: cib)
    return NodeSurvey(RECIPES[name], site)


def resolve(words: str, *nodes: MachineFacts, resources: str | None = None, **given: str):
    """Return the specification of the service `x` in *words*, and its survey."""
    name, *pairs = words.split()
    texts = {"id": "x"} | dict(pair.split("=", 1) for pair in pairs) | given
    survey = begin_survey(name, *nodes, resources=resources)
    return survey.resolve(RECIPES[name].spec_type.parse_texts(texts)), survey


def describe(spec: RecipeSpec) -> str:
    """Return what *spec* builds in crm syntax, with one line for each definition and no quotes."""
    configured = ResourceIndex.from_elements(spec.build_all())
    configured.generate_ids()
    return show(configured.root).replace("\\\n\t", "").replace('"', "")


def render(words: str, *nodes: MachineFacts, resources: str | None = None, **given: str) -> str:
    return describe(resolve(words, *nodes, resources=resources, **given)[0])


def surveyed(words: str, *nodes: MachineFacts) -> tuple[str, list]:
    """Return the text of the recipe in *words*, and the findings about *nodes*."""
    spec, survey = resolve(words, *nodes)
    return describe(spec), [*survey.site.findings, *survey.check_prerequisites("x", spec)]
