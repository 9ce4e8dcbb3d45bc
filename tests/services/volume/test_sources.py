"""A source is chosen only where no other node's data could matter."""

import pytest

from pcsx.services.volume.sources import choose_source
from tests.services.volume.nodes_support import content

EMPTY = content("nothing", files=0)


def fresh(digest: str, **fields) -> dict:
    return content(digest, is_untouched=True, **fields)


@pytest.mark.parametrize(
    ("n1", "n2", "n3", "source"),
    [
        (None, None, None, "n1"),
        (None, EMPTY, None, "n2"),
        (EMPTY, content("a"), None, "n2"),
        (EMPTY, content("a"), content("a"), "n2"),
        (content("a"), content("a"), content("b"), ""),
        (content(""), content(""), None, ""),
        (content("", files=0, is_complete=False), content("a"), None, ""),
        (fresh("a"), fresh("b"), fresh("c"), "n1"),
        (fresh("a"), fresh("b", listing="one more file"), None, ""),
        (fresh("a"), fresh("b"), content("c"), "n3"),
        (fresh("a"), content("b"), content("c"), ""),
        (fresh("restored", bytes=1 << 30), content("b"), None, ""),
    ],
)
def test_source_of_one_directory(n1, n2, n3, source):
    assert choose_source({"/srv/a": {"n1": n1, "n2": n2, "n3": n3}}) == source


def test_source_must_suit_all_directories():
    data = {"n1": None, "n2": content("orders")}
    assert (
        choose_source({"/etc/a": {"n1": content("x"), "n2": content("x")}, "/srv/a": data}) == "n2"
    )
    assert choose_source({"/etc/a": {"n1": content("x"), "n2": None}, "/srv/a": data}) == ""
