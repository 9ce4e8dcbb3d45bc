"""A new Galera cluster gets a key, and the recipe never restarts an existing one to change that."""

import pytest

from pcsx.errors import Refused
from tests.services.recipes import recipes_support
from tests.services.recipes.replicated_recipes_support import GALERA, machine

SERVER = '<primitive id="db-server" class="ocf" provider="heartbeat" type="galera"/>'
CERTIFICATE = (
    '<primitive id="db-certificate" class="ocf" provider="pcsx" type="galera-tls">'
    '<instance_attributes id="a"><nvpair id="k" name="private_key" value="stored"/>'
    "</instance_attributes></primitive>"
)


def render(resources: str, options: str = "", **given: str) -> str:
    node = machine("n1", GALERA | {"mysql-options": options})
    return recipes_support.render("galera id=db nodes=n1", node, resources=resources, **given)


def test_new_servers_start_only_after_their_key():
    assert "Mandatory: db-tls:start db:start" in render("")
    assert "db-tls" not in render("", encryption="none")
    assert "db-tls" not in render("", "--wsrep_provider_options=socket.ssl_key=/etc/key.pem")


def test_second_run_keeps_the_key_or_its_absence():
    assert "private_key=stored " in render(SERVER + CERTIFICATE)
    assert "private_key" not in render(SERVER)


@pytest.mark.parametrize(
    ("resources", "encryption", "reason"),
    [(SERVER, "tls", "restart all servers"), (SERVER + CERTIFICATE, "none", "cannot give up TLS")],
)
def test_recipe_does_not_switch_running_servers(resources: str, encryption: str, reason: str):
    with pytest.raises(Refused, match=reason):
        render(resources, encryption=encryption)
