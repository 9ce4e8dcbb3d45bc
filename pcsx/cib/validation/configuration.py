"""Semantic validation of the configuration: references, loops, options and scores.

`check` returns all findings of a CIB at once and never raises. Within each kind of check, they are
in document order. An error is something that no node can interpret. A warning is a setting whose
effect may surprise its author. The schema is checked in `schema/`, and the parameters of agents by
the shell.

To keep this fast for large CIBs, each section is split into pieces with one child each.
`LOCAL_CHECKS` run on one piece and are cached; `GLOBAL_CHECKS` run on an index of all pieces.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import lru_cache
from itertools import chain
from typing import Final, NamedTuple

from lxml import etree

from pcsx.cib.alerting.bundled_alerts import check_bundled_alerts
from pcsx.cib.document import SECTIONS, Cib, canonical, canonical_start_tag
from pcsx.cib.resources.health_checks import check_pairs
from pcsx.cib.validation import (
    constraint_checks,
    fencing_checks,
    id_checks,
    resource_checks,
    value_checks,
)
from pcsx.cib.validation.order_loops import LoopHarm
from pcsx.cib.validation.pieces import Piece, PieceIndex, outline_of
from pcsx.cib.validation.property_checks import check_settings
from pcsx.cib.validation.touched import ChangedElement
from pcsx.errors import Finding

LOCAL_CHECKS: Final[tuple[Callable[[Piece], Iterator[Finding]], ...]] = (
    id_checks.check_id_forms,
    id_checks.check_missing_ids,
    value_checks.check_lengths,
    resource_checks.check_resources,
    value_checks.check_rules,
    value_checks.check_values,
    resource_checks.check_operations,
    value_checks.check_option_sets,
    value_checks.check_known_options,
    value_checks.check_scores,
    value_checks.check_tags,
    value_checks.check_exclusive_attributes,
    resource_checks.check_agents,
    lambda piece: check_pairs(piece.elements),
    lambda piece: check_bundled_alerts(piece.elements),
)
GLOBAL_CHECKS: Final[tuple[Callable[[PieceIndex], Iterator[Finding]], ...]] = (
    id_checks.check_ids,
    id_checks.check_nodes,
    id_checks.check_references,
    constraint_checks.check_constraints,
    constraint_checks.check_order_loops,
    id_checks.check_rule_loops,
    lambda index: check_settings(index.settings),
    fencing_checks.check_fencing,
    fencing_checks.check_fenced_hosts,
)


class _CheckedPiece(NamedTuple):
    piece: Piece
    findings: list[tuple[Finding, ...]]
    """Those of each of the `LOCAL_CHECKS`."""


class _CheckResult(NamedTuple):
    """The findings of a configuration, and the ids of its order constraints that deadlock."""

    findings: tuple[Finding, ...]
    deadlocked_orders: frozenset[str]


def check(cib: Cib) -> list[Finding]:
    """Return all errors and warnings of *cib*, in a stable order."""
    return list(_run_checks(cib).findings)


def new_findings(
    old: Cib, new: Cib, touched: Sequence[ChangedElement] | None = None
) -> list[Finding]:
    """Return the findings of *new* that *old* does not have, so errors can be fixed one by one.

    *touched*, if given, lists all differences. If these have no findings and cannot affect the
    global checks, the rest of the CIB is not checked.
    """
    if touched is not None and all(_is_harmless_change(child) for child in touched):
        return []

    before = _run_checks(old)
    after = _run_checks(new)
    known = set(before.findings)

    # Without a new deadlock, an old one may just be reported with different members.
    if after.deadlocked_orders <= before.deadlocked_orders:
        known.update(finding for finding in after.findings if finding.force == "order-loop")
    return [finding for finding in after.findings if finding not in known]


def _is_harmless_change(touched: ChangedElement) -> bool:
    """Return whether the child has no findings and looks unchanged to the global checks."""
    section = touched.section.encode()
    _, old_outline = _summarize_piece(b"<%s>%s</%s>" % (section, touched.before, section))
    is_valid, new_outline = _summarize_piece(b"<%s>%s</%s>" % (section, touched.after, section))
    return is_valid and new_outline == old_outline


@lru_cache(maxsize=512)
def _summarize_piece(text: bytes) -> tuple[bool, object]:
    """Return whether a piece has no local findings, and its outline."""
    piece, findings = _check_piece(text)
    return not any(findings), outline_of(piece, text)


def _check_piece(text: bytes) -> _CheckedPiece:
    piece = Piece(text)
    return _CheckedPiece(piece, [tuple(run_check(piece)) for run_check in LOCAL_CHECKS])


def _run_checks(cib: Cib) -> _CheckResult:
    if cib.sections:
        return _check_texts(tuple(cib.sections.values()))
    return _check_texts(tuple(map(canonical, cib.tree.iterfind("configuration[1]/*"))))


@lru_cache(maxsize=4)
def _check_texts(sections: tuple[bytes, ...]) -> _CheckResult:
    """Check a configuration, given as the text of its sections."""
    checked = _piece_cache.check(text for section in sections for text in _split_section(section))
    index = PieceIndex([entry.piece for entry in checked])

    findings: list[Finding] = []
    for results_of_one_check in zip(*(entry.findings for entry in checked), strict=True):
        findings += chain.from_iterable(results_of_one_check)
    for run_check in GLOBAL_CHECKS:
        findings += run_check(index)

    deadlocks = (loop for loop in index.order_loops if loop.harm is LoopHarm.STUCK)
    deadlocked_orders = frozenset(id for loop in deadlocks for id in loop.entangled)
    return _CheckResult(tuple(dict.fromkeys(findings)), deadlocked_orders)


@lru_cache(maxsize=14)
def _split_section(text: bytes) -> tuple[bytes, ...]:
    """Split a section into several sections with one child each.

    A change then invalidates only one of them. No local check compares two children of a section.
    """
    section = etree.fromstring(text)
    if len(section) < 2 or section.nsmap or section.tag not in SECTIONS:
        return (text,)  # an unknown section may have findings that its pieces do not have
    tag = str(section.tag).encode()
    # The input is canonical, so `tostring` writes canonical text too, and is ten times faster.
    first, *others = (etree.tostring(child, with_tail=False) for child in section)
    first_piece = first.join((canonical_start_tag(section), b"</%s>" % tag))
    return first_piece, *(b"<%s>%s</%s>" % (tag, child, tag) for child in others)


class _PieceCache:
    """The checked pieces of the last two configurations, by their text."""

    def __init__(self) -> None:
        self._last: dict[bytes, _CheckedPiece] = {}
        self._before: dict[bytes, _CheckedPiece] = {}

    def check(self, texts: Iterable[bytes]) -> list[_CheckedPiece]:
        """Return the pieces of the next configuration, with their findings."""
        checked = []
        fresh: dict[bytes, _CheckedPiece] = {}
        for text in texts:
            known = fresh.get(text) or self._last.get(text) or self._before.get(text)
            fresh[text] = known or _check_piece(text)
            checked.append(fresh[text])

        self._before = self._last
        self._last = fresh
        return checked


_piece_cache = _PieceCache()
