"""Grades for how certain it is that a failover will succeed.

Users see one of four answers: tested, checked, unverified or will-fail. Internally, "unverified" is
divided into three grades.
"""

from collections.abc import Iterable
from datetime import UTC, datetime
from enum import IntEnum
from typing import Final, Literal, NamedTuple, TypedDict, get_args

Answer = Literal["tested", "checked", "unverified", "will-fail"]
ANSWERS: Final[tuple[Answer, ...]] = get_args(Answer)


class Rating(TypedDict):
    """How certain it is that a failover will succeed."""

    answer: Answer
    why: str
    """Why the answer is not better; empty for `tested` and `checked`."""
    tested_at: str
    """When the failover was tested, in ISO 8601; empty unless the answer is `tested`."""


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


_ANSWER_BY_GRADE: Final[dict[Grade, Answer]] = {
    Grade.TESTED: "tested",
    Grade.CHECKED: "checked",
    Grade.FAILS: "will-fail",
}


class Assessment(NamedTuple):
    """A *grade*, the reason *why* it is not better, and the command to run *next*."""

    grade: Grade
    why: str = ""
    next: str = ""
    tested_s: int = 0
    """When the failover was tested, as a Unix time; 0 unless the grade is `TESTED`."""

    @property
    def answer(self) -> Answer:
        """Return the grade as users see it."""
        return _ANSWER_BY_GRADE.get(self.grade, "unverified")

    @property
    def tested_at(self) -> str:
        """Return the time of the test in ISO 8601, or an empty string."""
        return datetime.fromtimestamp(self.tested_s, UTC).isoformat() if self.tested_s else ""

    @property
    def rating(self) -> Rating:
        """Return the assessment as the status shows it."""
        return {"answer": self.answer, "why": self.why, "tested_at": self.tested_at}


CHECKED: Final = Assessment(Grade.CHECKED)


def weakest(assessments: Iterable[Assessment]) -> Assessment:
    """Return the first assessment with the weakest grade, or `CHECKED` if there is none.

    Among tested ones, the oldest test is the weakest.
    """
    return max(assessments, key=_weakness, default=CHECKED)


def strongest(assessments: Iterable[Assessment]) -> Assessment:
    """Return the first assessment with the strongest grade. There must be at least one."""
    return min(assessments, key=_weakness)


def _weakness(assessment: Assessment) -> tuple[int, int]:
    return assessment.grade, -assessment.tested_s
