"""Which refused requests are logged, and with which details."""

from pcsx.daemon.requests.refusals import note
from pcsx.errors import Conflict, NoQuorum, NotAuthorised
from pcsx.protocol import Commit, Fence, GetCib
from pcsx.ring.port import Note, Priority

DELETE = Commit((0, 1, 0), "", "", "pcsx resource delete www", "c", 1)


def test_a_refused_change_is_reported_with_its_command():
    error = NotAuthorised("alice", "delete www")
    assert note(DELETE, "alice", error.to_json()) == [
        Note(
            "requests",
            "the request 'pcsx resource delete www' from alice was refused: "
            "alice is not allowed to delete www",
            Priority.WARNING,
        )
    ]


def test_other_requests_are_reported_by_their_word():
    (noted,) = note(Fence("n2"), "root", NoQuorum("no quorum").to_json())
    assert noted.text.startswith("the request 'fence' from root was refused: ")
    assert noted.priority is Priority.NOTICE


def test_reading_is_reported_where_the_right_is_missing():
    assert note(GetCib(), "root", NoQuorum("no quorum").to_json()) == []
    assert len(note(GetCib(), "alice", NotAuthorised("alice", "read").to_json())) == 1


def test_a_change_that_is_tried_again_is_not_reported():
    assert note(DELETE, "root", Conflict("0.1.0", "0.2.0").to_json()) == []
