"""The scenarios' checker detects a service that ran twice. These tests need no machines."""

from pathlib import Path

from tests.machines.rig import Machines
from tests.machines.watch import ran_twice, spans


def samples(place: Path, text: str) -> Path:
    place.mkdir(parents=True)
    (place / "samples").write_text(text)
    return place / "samples"


def test_spans_end_with_the_last_sample_before_a_power_cut(tmp_path: Path):
    written = samples(tmp_path / "n1", "1.0\n1.2 nginx\n1.4 nginx redis\n9.0\n9.2\n9.4 nginx\n")
    assert spans(written, "nginx") == [(1.2, 1.4), (9.4, 9.4)]
    assert spans(written, "redis") == [(1.4, 1.4)]
    assert spans(written, "address") == []


def test_samples_are_read_in_order_and_only_whole_ones(tmp_path: Path):
    written = samples(tmp_path / "n1", "1.0\n1.2 redis\n2.2\n6 redis\n1.8 redis\n2.0 redis\n")
    assert spans(written, "redis") == [(1.2, 2.0)]


def test_ran_twice_finds_an_overlap_and_no_handover(tmp_path: Path):
    machines = Machines(2, "none")
    machines.place = tmp_path
    samples(tmp_path / "n1", "1.0 nginx redis\n2.0 nginx redis\n3.0\n")
    samples(tmp_path / "n2", "1.0\n1.5 redis\n2.5 nginx redis\n3.0 nginx\n")
    assert ran_twice(machines, "nginx") == []
    assert ran_twice(machines, "redis") == ["redis on n1 and n2 for 0.5 s at 1.5"]
