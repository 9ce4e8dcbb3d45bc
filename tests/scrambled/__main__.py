"""Print the scenarios' transcripts as JSON: `python -m tests.scrambled [--scramble] [NAME...]`."""

import datetime
import gc
import json
import sys
import time

from tests.scrambled import scrambler
lazy from tests.scrambled.scenarios import SCENARIOS, transcript_of


class _SimulatedDatetime(datetime.datetime):
    """Takes the present from `time.time`, which the scenarios replace by the simulator's clock."""

    @classmethod
    def now(cls, tz=None):
        return cls.fromtimestamp(time.time(), tz)


def main(words: list[str]) -> None:
    gc.set_threshold(100_000)
    datetime.datetime = _SimulatedDatetime
    if "--scramble" in words:
        scrambler.install()

    names = [word for word in words if word != "--scramble"] or SCENARIOS
    json.dump({name: transcript_of(name) for name in names}, sys.stdout)


main(sys.argv[1:])
