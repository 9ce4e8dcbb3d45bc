"""`cibadmin`: the configuration as XML, for scripts and Ansible roles."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from pcsx.cib.access import readable
from pcsx.cib.attributes import found_by
from pcsx.cib.change_check import check_change
from pcsx.cib.change_rights import forbidden_places
from pcsx.cib.document import Cib
from pcsx.cib.element_edits import EDITS, Misfit, Unfit, matches, path_of, without_children
from pcsx.cib.new_cluster import FEATURE_SET, SCHEMA
from pcsx.cib.pacemaker_digest import digest_of
from pcsx.cib.subject import Subject
from pcsx.daemon.tools.port import (
    EXISTS,
    NO_SUCH,
    NO_SUCH_TEXT,
    UNSUPPORTED,
    ToolFacts,
    ToolResult,
    Wrong,
)
from pcsx.daemon.tools.words import Options, parsed
from pcsx.errors import NotAuthorised, Refused, Severity

DANGEROUS: Final = 107
INVALID: Final = 78
DENIED: Final = 4
_STATUS: Final = {
    Misfit.INVALID: INVALID,
    Misfit.MISSING: NO_SUCH,
    Misfit.EXISTS: EXISTS,
    Misfit.OLD: 103,
}

_OPTIONS: Final = """query|Q erase|E bump|B upgrade|u create|C modify|M patch|P replace|R delete|D
    delete-all|d empty|a? xml-text|X= xpath|A= scope|o= force|f allow-create|c no-children|n
    node-path|e local|l sync-call|s timeout|t= user|U= node|N= md5-sum|5
    md5-sum-versioned|6 show-access|S? verbose|V quiet|q version|$"""
_DIGESTS: Final = ("md5-sum", "md5-sum-versioned")
_FORCED: Final = frozenset(("erase", "upgrade", "delete-all"))


def cibadmin(words: tuple[str, ...], env: Mapping[str, str], facts: ToolFacts) -> ToolResult:
    """Handle one call."""
    options, left = parsed(words, _OPTIONS)
    if left:
        raise Wrong(f"unexpected argument '{left[0]}'")
    if digests := [name for name in _DIGESTS if name in options]:
        return _digest(options, versioned=digests[-1] == "md5-sum-versioned")
    asked = [name for name in ("query", "empty", "bump", "upgrade", *EDITS) if name in options]
    if not asked:
        raise Wrong(f"missing option: --query, --{', --'.join(EDITS)}")
    if "show-access" in options:
        text = "--show-access is not supported: --query --user=NAME prints what NAME may read"
        return ToolResult(UNSUPPORTED, stderr=f"cibadmin: {text}\n")
    if asked[0] == "query":
        return _queried(options, facts)
    if asked[0] == "empty":
        return ToolResult(stdout=_empty(options["empty"]))
    if asked[0] in _FORCED and "force" not in options:
        text = f"--{asked[0]} can take the whole configuration away: it needs --force"
        return ToolResult(DANGEROUS, stderr=f"cibadmin: {text}\n")
    if asked[0] in ("bump", "upgrade"):
        return ToolResult()  # each change raises the epoch, and the schema is the newest
    return _edited(asked[0], options, facts.cib)


def erases(words: Sequence[str]) -> bool:
    """Return whether this call empties the whole CIB."""
    return "erase" in parsed(tuple(words), _OPTIONS)[0]


def has_xpath(words: tuple[str, ...]) -> bool:
    """Return whether this call evaluates its caller's XPath: a scope or a patch may have one."""
    options, _ = parsed(words, _OPTIONS)
    is_name = options.get("scope", "cib").replace("-", "_").isidentifier()
    return "xpath" in options or "patch" in options or not is_name


def _digest(options: Options, *, versioned: bool) -> ToolResult:
    """Return the digest of the given XML."""
    if "xml-text" not in options:
        raise Wrong("missing XML: use --xml-text, --xml-file or --xml-pipe")
    try:
        digest = digest_of(options["xml-text"], versioned=versioned)
    except Refused as refused:
        return ToolResult(INVALID, stderr=f"cibadmin: {refused}\n")
    return ToolResult(stdout=f"{digest}\n")


def _edited(name: str, options: Options, cib: Cib) -> ToolResult:
    try:
        new = cib.edited(lambda root: EDITS[name](root, options))
    except Unfit as unfit:
        if unfit.kind is Misfit.WORDS:
            raise Wrong(str(unfit)) from None
        return ToolResult(_STATUS[unfit.kind], stderr=f"Call failed: {unfit}\n")
    except Refused as refused:
        return ToolResult(INVALID, stderr=f"cibadmin: {refused}\n")
    if new == cib:
        return ToolResult()
    errors = [
        each for each in check_change(cib, new, patterns=False) if each.severity is Severity.ERROR
    ]
    if errors:
        lines = "".join(f"cibadmin: {each.text}\n" for each in errors)
        return ToolResult(INVALID, stderr=lines)
    if (user := options.get("user")) and any(forbidden_places(cib, new, Subject.of_account(user))):
        return _denied()
    return ToolResult(cib=new)


def _denied() -> ToolResult:
    return ToolResult(DENIED, stderr="Call failed: Permission denied\n")


def _queried(options: Options, facts: ToolFacts) -> ToolResult:
    document = facts.document()
    if user := options.get("user"):
        try:
            document = readable(document, Subject.of_account(user))
        except NotAuthorised:
            return _denied()
    path = options.get("xpath") or (f"//{options['scope']}" if "scope" in options else "/cib")
    if path == "/cib" and not options.keys() & {"no-children", "node-path"}:
        return ToolResult(stdout=document.to_bytes().decode())  # with its comments
    if options.keys() & {"no-children", "node-path"}:
        told = path_of if "node-path" in options else without_children
        try:
            texts = [told(each) for each in matches(document.tree, path)]
        except Unfit as unfit:
            raise Wrong(str(unfit)) from None
    else:
        try:
            texts = found_by(document, path)
        except ValueError as error:
            raise Wrong(f"'{path}' is not an XPath expression: {error}") from None
    if not texts:
        return ToolResult(NO_SUCH, stderr=f"Call failed: {NO_SUCH_TEXT}\n")
    if len(texts) == 1 or "node-path" in options:
        return ToolResult(stdout="".join(f"{text}\n" for text in texts))
    body = "".join(f"  {line}\n" for text in texts for line in text.splitlines())
    return ToolResult(stdout=f"<xpath-query>\n{body}</xpath-query>\n")


def _empty(schema: str) -> str:
    name = schema if schema not in ("", "1") else SCHEMA
    sections = "".join(
        f"    <{tag}/>\n" for tag in ("crm_config", "nodes", "resources", "constraints")
    )
    return (
        f'<cib crm_feature_set="{FEATURE_SET}" validate-with="{name}" epoch="1" num_updates="0" '
        f'admin_epoch="0">\n  <configuration>\n{sections}  </configuration>\n  <status/>\n</cib>\n'
    )
