"""Helpers that `test_patterns.py` shares with other tests."""

from random import Random


def random_pattern(chance: Random, depth: int = 0) -> str:
    """Return a pattern in which no repeated part can be empty."""
    parts = []
    for _ in range(chance.randint(1, 3)):
        atom = chance.choice(("a", "b", ".", "[ab]", "[^a]", r"\w", "-"))
        if depth < 2 and chance.random() < 0.4:
            inside = "|".join(
                random_pattern(chance, depth + 1) for _ in range(chance.randint(1, 2))
            )
            atom = f"({chance.choice(('', '?:'))}{inside})"
        optional = ("*", "?", "*?", "{0,2}") if parts else ()
        parts.append(atom + chance.choice(("", "", "+", "+?", "{2}", "{1,2}", *optional)))
    return chance.choice(("", "", "^", r"\b")) + "".join(parts) + chance.choice(("", "", "$"))
