"""The four answers of failover readiness: tested, checked, unverified and will fail."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import UTC, datetime
from enum import IntEnum
from typing import Final, NamedTuple

ANSWERS: Final = ("tested", "checked", "unverified", "will-fail")


class Grade(IntEnum):
    """The strength of the evidence, strongest first. Users see three of them as `unverified`."""

    TESTED = 0
    CHECKED = 1
    UNCHECKABLE = 2
    """Something could not be checked, and nothing points to a fault."""
    EXCUSED = 3
    """A check failed, possibly for a harmless reason. The failover is not promised."""
    SUSPECT = 4
    """Something that a healthy cluster does not show, such as a check that hangs. Status warns."""
    FAILS = 5


_ANSWER_OF: Final = {Grade.TESTED: "tested", Grade.CHECKED: "checked", Grade.FAILS: "will-fail"}


class Assessment(NamedTuple):
    """A *grade*, *why* it is not better, and the command to run *next*."""

    grade: Grade
    why: str = ""
    next: str = ""
    tested_s: int = 0
    """The time of the test, in seconds since 1970; 0 for all other grades."""

    @property
    def answer(self) -> str:
        """Return one of `ANSWERS`."""
        return _ANSWER_OF.get(self.grade, "unverified")

    @property
    def tested_at(self) -> str:
        """Return the time of the test in ISO 8601, or an empty string."""
        return datetime.fromtimestamp(self.tested_s, UTC).isoformat() if self.tested_s else ""

    def to_json(self) -> dict[str, str]:
        """Return the assessment as the status shows it."""
        return {"answer": self.answer, "why": self.why, "tested_at": self.tested_at}

    def to_row(self) -> list[int | str]:
        """Return the assessment for the daemon's facts."""
        return [int(self.grade), self.why, self.next, self.tested_s]

    @classmethod
    def from_row(cls, row: list[int | str]) -> Assessment:
        """Return the assessment that `to_row` encoded."""
        return cls(Grade(int(row[0])), str(row[1]), str(row[2]), int(row[3]))


CHECKED: Final = Assessment(Grade.CHECKED)


def weakest(assessments: Iterable[Assessment]) -> Assessment:
    """Return the first with the weakest grade, or the oldest test. With none, nothing can fail."""
    return max(assessments, key=_weakness, default=CHECKED)


def strongest(assessments: Iterable[Assessment]) -> Assessment:
    """Return the first with the strongest grade. There must be at least one."""
    return min(assessments, key=_weakness)


def _weakness(assessment: Assessment) -> tuple[int, int]:
    return assessment.grade, -assessment.tested_s
