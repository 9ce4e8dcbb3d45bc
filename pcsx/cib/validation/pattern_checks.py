"""Validate the regular expressions in location constraints and fencing levels.

The daemon does not run these checks, because compiling many patterns would block its event loop.
"""

from pcsx.cib.document import Cib
from pcsx.errors import Finding
from pcsx.text.patterns import BadPattern, OversizedPattern, compiled


def check_patterns(cib: Cib, old: Cib | None = None) -> list[Finding]:
    """Return a finding for each invalid pattern in *cib* that *old* does not have.

    A pattern that exceeds a limit is an error. Other problems are warnings, because pcs accepts
    such patterns.
    """
    patterns = _patterns_in(cib)
    known = set(_patterns_in(old)) if patterns and old is not None else set()
    findings = []
    for name, pattern in (entry for entry in patterns if entry not in known):
        try:
            compiled(pattern.removeprefix("!"))
        except OversizedPattern as error:
            findings.append(
                Finding.error("pattern", name, f"{name} has an invalid pattern: {error}")
            )
        except BadPattern as error:
            text = f"{name}: /{pattern}/ is not a valid regular expression: {error}"
            findings.append(Finding.warning("pattern", name, text))
    return findings


def level_patterns(cib: Cib) -> list[tuple[str, str]]:
    """Return the id of each fencing level that has a pattern, and the pattern."""
    return _attribute_values(cib, "fencing-topology", "target-pattern")


def _patterns_in(cib: Cib) -> list[tuple[str, str]]:
    return [*_attribute_values(cib, "constraints", "rsc-pattern"), *level_patterns(cib)]


def _attribute_values(cib: Cib, section: str, attribute: str) -> list[tuple[str, str]]:
    texts = cib.sections
    if texts and attribute.encode() not in texts.get(section, b""):  # the tree is built on demand
        return []
    elements = cib.tree.iterfind(f"configuration/{section}/*[@{attribute}]")
    return [(element.get("id", ""), element.get(attribute, "")) for element in elements]
