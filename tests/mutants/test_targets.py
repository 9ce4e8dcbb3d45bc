"""The parts of mutation testing that work without cosmic-ray, which the gate does not install."""

import pytest

from tests.mutants.messages import find_exempt_spans
from tests.mutants.targets import ROOT, TARGETS


def test_mutated_modules_and_their_tests_exist():
    paths = [path for module, tests in TARGETS.items() for path in (module, *tests)]
    assert [path for path in paths if not (ROOT / path).is_file()] == []


@pytest.mark.parametrize(
    ("source", "is_exempt"),
    [
        ("limit: int | None", True),
        ("def limit() -> int | None: pass", True),
        ("f'{nodes | others} did not answer'", True),
        ("'it has failed' if nodes | others else 'it is running'", True),
        ("def _describe_nodes() -> str: return str(nodes | others)", True),
        ("limit: int = low | high", False),
        ("f'{low | high}:quorum'", False),
        ("'it has failed' if nodes | others else ''", False),
        ("def _describe_nodes() -> set[str]: return nodes | others", False),
    ],
)
def test_only_annotations_and_wording_are_exempt(source: str, is_exempt: bool):
    position = (1, source.index("|"))
    spans = find_exempt_spans(source)
    assert any(span.start <= position < span.end for span in spans) == is_exempt
