"""Programs whose output is parsed run in the C locale, whatever the administrator has set."""

import pytest

from pcsx.agents.invoke import Call, Host, fence_invocation, invocation_of, metadata_invocation
from pcsx.agents.names import parse_agent
from pcsx.common.locales import untranslated

GERMAN = "de_DE.UTF-8"


@pytest.mark.parametrize(
    ("given", "kept"),
    [
        ({"LANG": "C"}, {}),
        ({"LC_MESSAGES": GERMAN, "LC_NUMERIC": GERMAN, "LANGUAGE": "de"}, {}),
        ({"LC_ALL": GERMAN, "LC_CTYPE": "C"}, {"LC_CTYPE": GERMAN}),
        ({"LC_ALL": "", "LANG": GERMAN, "TZ": "UTC"}, {"LC_CTYPE": GERMAN, "TZ": "UTC"}),
    ],
)
def test_only_the_character_set_is_kept(given: dict[str, str], kept: dict[str, str]):
    assert untranslated(given) == {"LANG": "C", **kept}


def test_services_keep_the_configured_locale_but_fence_agents_and_metadata_do_not():
    host = Host(environment=(("LC_ALL", GERMAN),))
    start = invocation_of(Call(("ocf", "heartbeat", "apache"), "start", "web"), host)
    status = fence_invocation("fence_virsh", "status", {}, host, timeout_ms=1000)
    metadata = metadata_invocation(parse_agent("ocf:heartbeat:apache"), host)
    locales = [dict(call.env).get("LC_ALL") for call in (start, status, metadata)]
    assert locales == [GERMAN, None, None]
