"""What a `Run` records about the outcome of its command."""

import pytest

from pcsx.errors import Failed
from pcsx.shell.core.run import Run


def test_step_without_a_change_keeps_an_earlier_change():
    run = Run([])
    assert run.changed is None

    run.mark_no_change()
    assert run.changed is False

    run.mark_changed()
    run.mark_no_change()
    run.mark_changed_if(False)
    assert run.changed is True


def test_extra_options_end_with_their_block_even_after_an_error():
    run = Run([])
    run.take({"wait": "5"})

    with pytest.raises(Failed), run.extra_options({"wait": "9", "force": True}):
        assert (run.wait_s, run.force) == (9, True)
        raise Failed("the commit was refused")

    assert (run.wait_s, run.force) == (5, False)
