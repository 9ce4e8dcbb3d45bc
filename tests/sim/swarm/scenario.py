"""A scenario as plain data, which stays the same when the generator changes."""

import json
from dataclasses import asdict, dataclass, field
from random import Random

FaultValue = float | tuple[int, int]


@dataclass(frozen=True)
class Step:
    """One fault or command, and the time that passes after it."""

    event: str
    number: int
    """Selects the step's random numbers, so that leaving out a step does not change the others."""
    target: str = "any"
    """Which machine it concerns: one of `trouble.TARGETS`."""
    wait_ms: int | tuple[int, int] = 0
    """A duration, or the range from which the step draws one."""
    is_undo: bool = False
    """Whether it takes the event back."""
    offset: int = 0
    """How many of its random numbers are skipped."""

    def random(self, seed: int) -> Random:
        """Return the source of all choices that the step makes."""
        chance = Random(f"{seed}/{self.number}")
        chance.getrandbits(32 * self.offset)
        return chance


@dataclass(frozen=True)
class Scenario:
    """A cluster with some features, the faults that last throughout, and a sequence of steps."""

    seed: int
    features: tuple[str, ...]
    steps: tuple[Step, ...] = ()
    faults: dict[str, FaultValue] = field(default_factory=dict)
    """The fields of `Faults` that differ from their defaults."""
    warm_up_ms: int = 0
    """When the first step comes; 0: once all services are running."""

    @property
    def traits(self) -> set[str]:
        """Return the names of all its features, lasting faults and events."""
        return {*self.features, *self.faults, *(step.event for step in self.steps)}

    def to_json(self) -> str:
        """Return it as one line, without the steps' default values."""
        defaults = asdict(Step("", -1))
        steps = [
            {name: value for name, value in asdict(step).items() if value != defaults[name]}
            for step in self.steps
        ]
        return json.dumps(asdict(self) | {"steps": steps})

    @classmethod
    def from_json(cls, text: str) -> Scenario:
        """Return what `to_json` wrote."""
        fields = json.loads(text, object_hook=_with_tuples)
        return cls(**fields | {"steps": tuple(Step(**step) for step in fields["steps"])})


def _with_tuples(fields: dict[str, object]) -> dict[str, object]:
    return {name: tuple(v) if isinstance(v, list) else v for name, v in fields.items()}
