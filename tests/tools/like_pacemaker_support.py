"""Helpers that `test_like_pacemaker.py` shares with other tests."""

import re
from functools import cache
from pathlib import Path

from lxml import etree

SCHEMA = Path("/usr/share/pacemaker/api/api-result-2.25.rng")

_VARYING = re.compile(
    r"(?<=Last updated: ).*|(?<=<last_update time=\")[^\"]*|(?<=<pacemaker-result )[^>]*"
    r"|(?<=<crm_mon version=\")[^\"]*|(?<= end=\")202[6-9][^\"]*|(?<= end=\")20[3-8][^\"]*"
    r"| feature_set=\"[^\"]*\"|<\?xml [^>]*>\s*"
)


@cache
def schema() -> etree.RelaxNG:
    return etree.RelaxNG(file=str(SCHEMA))


def plain(text: str) -> str:
    """Return *text* without times and versions; XML also without its layout."""
    text = _VARYING.sub("", text)
    if text.startswith("<"):
        return etree.canonicalize(f"<all>{text}</all>", strip_text=True).replace("><", ">\n<")
    return "\n".join(line.rstrip() for line in text.strip().splitlines())
