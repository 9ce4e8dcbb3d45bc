"""MkDocs hooks for the manual's site."""

import re


def on_page_markdown(markdown: str, **_: object) -> str:
    """Remove the test annotations from code fences, which Python-Markdown does not accept."""
    return re.sub(r"^```sh .*$", "```sh", markdown, flags=re.M)
