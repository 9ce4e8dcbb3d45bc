"""`pcsx metrics --output` writes into a directory that another account may own."""

from pcsx.shell.commands.metrics import _write


def test_no_link_in_the_directory_is_followed(tmp_path):
    private = tmp_path / "private"
    place = tmp_path / "collector"
    private.touch(0o600)
    place.mkdir()
    for name in ("pcsx.prom", ".pcsx.prom.new"):
        (place / name).symlink_to(private)
    _write(place / "pcsx.prom", "pcsx_up 0\n")
    assert (private.read_text(), private.stat().st_mode & 0o777) == ("", 0o600)
    written = place / "pcsx.prom"
    assert (written.read_text(), written.lstat().st_mode & 0o777) == ("pcsx_up 0\n", 0o644)
    assert len(list(place.iterdir())) == 2
