"""The witness's files, which root and the witness's own user write."""

import os
from pathlib import Path

import pytest

from pcsx.daemon.io.witness import Files, WitnessDaemon, WitnessSettings, new_token
from pcsx.daemon.io.witness_main import witness_main
from pcsx.daemon.witness.witness import UseToken
from pcsx.errors import Failed
from pcsx.ring.transport.first_trust import Token
from pcsx.ring.witness import VoterState
from tests.ring.world import config_of

IDENTITY = bytes(range(32))


@pytest.fixture
def files(tmp_path: Path) -> Files:
    witness_files = Files(str(tmp_path / "witness"))
    witness_files.create_directories()
    return witness_files


def token_of(files: Files) -> Token:
    return Token.from_text(new_token(files, IDENTITY, ("192.0.2.1 5451",), 3600))


@pytest.mark.live
@pytest.mark.gate
def test_tokens_made_by_root_belong_to_the_owner_of_the_directory(files: Files):
    os.chown(files.path, 12345, 12346)
    token_of(files)
    for name in ("tokens.json", "tokens.lock"):
        found = (files.path / name).stat()
        assert (found.st_uid, found.st_gid) == (12345, 12346), name


def test_a_token_is_valid_once(files: Files):
    token = token_of(files)
    assert files.token_secret(token.id) == token.shared
    files.use_token(token.id)
    assert files.token_secret(token.id) is None


def test_unreadable_tokens_do_not_end_the_daemon(files: Files, capfd: pytest.CaptureFixture[str]):
    token = token_of(files)
    daemon = WitnessDaemon(WitnessSettings(str(files.path), "127.0.0.1", 5451))
    assert daemon._token_secret(token.id) == token.shared
    (files.path / "tokens.lock").unlink()
    (files.path / "tokens.lock").mkdir()  # no user may open it for writing, root neither
    assert daemon._token_secret(token.id) is None
    daemon._perform(UseToken(token.id), None)  # type: ignore[arg-type]
    (files.path / "tokens.lock").rmdir()
    assert files.token_secret(token.id) == token.shared, "the disk could not be told"
    assert daemon._token_secret(token.id) is None, "but the daemon knows that it was used"
    assert capfd.readouterr().err.count("tokens.lock") == 2


def test_witness_with_clusters_does_not_regenerate_a_lost_identity(files: Files):
    files.write_voter_state("0" * 32, VoterState(5, config_of(2)).to_bytes())
    with pytest.raises(Failed, match=r"identity\.key is missing"):
        WitnessDaemon(WitnessSettings(str(files.path), "127.0.0.1", 5451))
    assert not (files.path / "identity.key").exists()


def test_tokens_are_listed_and_revoked(files: Files, capsys: pytest.CaptureFixture[str]):
    (files.path / "identity.key").write_bytes(IDENTITY)
    first = token_of(files)
    second = token_of(files)
    place = ["--state-dir", str(files.path)]
    assert witness_main(["revoke", first.id.hex(), *place]) == 0
    assert witness_main(["revoke", first.id.hex(), *place]) == 1
    assert witness_main(["tokens", *place]) == 0
    assert [line[:32] for line in capsys.readouterr().out.splitlines()] == [second.id.hex()]
    assert witness_main(["revoke", "all", *place]) == 0
    assert files.token_secret(first.id) is files.token_secret(second.id) is None


def test_no_link_in_the_directory_is_followed(files: Files, tmp_path: Path):
    (tmp_path / "private").touch()
    (files.path / "tokens.json.new").symlink_to(tmp_path / "private")
    token_of(files)
    assert (tmp_path / "private").read_bytes() == b""
    (files.path / "tokens.lock").unlink()
    (files.path / "tokens.lock").symlink_to(tmp_path / "private")
    with pytest.raises(OSError):
        token_of(files)


def test_votes_that_cannot_be_listed_are_not_taken_for_none(tmp_path):
    files = Files(str(tmp_path))
    assert files.read_voter_states() == {}
    (tmp_path / "seats").touch()
    with pytest.raises(OSError, match="seats"):
        files.read_voter_states()
