"""A new Galera cluster gets a key, and the recipe never restarts an existing one to change that."""

from __future__ import annotations

import pytest

from pcsx.cib.document import Cib
from pcsx.errors import Refused
from pcsx.shell.services.recipes.catalog import RECIPES
from pcsx.shell.services.recipes.survey import NodeSurvey
from tests.services.recipes.replicated_recipes_support import GALERA, machine

SERVER = '<primitive id="db-server" class="ocf" provider="heartbeat" type="galera"/>'
CERTIFICATE = (
    '<primitive id="db-certificate" class="ocf" provider="pcsx" type="galera-tls">'
    '<instance_attributes id="a"><nvpair id="k" name="private_key" value="stored"/>'
    "</instance_attributes></primitive>"
)


def render(resources: str, options: str = "", **given: str) -> str:
    recipe = RECIPES["galera"]
    xml = f"<cib><configuration><resources>{resources}</resources></configuration></cib>"
    survey = NodeSurvey(recipe, [machine("n1", GALERA | {"mysql-options": options})])

    values = recipe.with_defaults({"id": "db", "nodes": "n1"} | given)
    values |= survey.gather(values, Cib.from_bytes(xml.encode()))[0]
    return recipe.render(recipe.template_variables(values))


def test_new_servers_start_only_after_their_key():
    assert "Mandatory: db-tls:start db:start" in render("")
    assert "db-tls" not in render("", encryption="none")
    assert "db-tls" not in render("", "--wsrep_provider_options=socket.ssl_key=/etc/key.pem")


def test_second_run_keeps_the_key_or_its_absence():
    assert 'private_key="stored"' in render(SERVER + CERTIFICATE)
    assert "private_key" not in render(SERVER)


@pytest.mark.parametrize(
    ("resources", "encryption", "reason"),
    [(SERVER, "tls", "restart all servers"), (SERVER + CERTIFICATE, "none", "cannot give up TLS")],
)
def test_recipe_does_not_switch_running_servers(resources: str, encryption: str, reason: str):
    with pytest.raises(Refused, match=reason):
        render(resources, encryption=encryption)
