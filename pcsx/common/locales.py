"""The environment for a program whose output pcsx parses."""

from collections.abc import Mapping


def untranslated(environment: Mapping[str, str]) -> dict[str, str]:
    """Return *environment* with the C locale, so that messages and numbers have a fixed form.

    Only the character set is kept. Without it, a program could misread a password or a file name.
    """
    kept = {
        name: value
        for name, value in environment.items()
        if name != "LANGUAGE" and not name.startswith("LC_")
    }
    choices = (environment.get(name) for name in ("LC_ALL", "LC_CTYPE", "LANG"))
    if (character_set := next(filter(None, choices), "C")) != "C":
        kept["LC_CTYPE"] = character_set
    return {**kept, "LANG": "C"}
