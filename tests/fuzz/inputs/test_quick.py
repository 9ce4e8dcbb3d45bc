"""No input raises an internal error: a round of each fuzz test."""

from random import Random

import pytest

from tests.fuzz.inputs import FUZZ_TESTS


@pytest.mark.parametrize("name", FUZZ_TESTS)
def test_no_input_raises_an_internal_error(name):
    assert sum(1 for _ in FUZZ_TESTS[name](Random("1.0"))) > 0
