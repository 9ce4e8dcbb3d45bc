"""The manual stays short enough to read. Words are counted as `wc -w` counts them.

If a test fails, rewrite the page around the usual way instead of raising the limit.
"""

from pathlib import Path

DOCS = Path(__file__).parents[1] / "docs"
TASK_FOLDERS = ("start", "configure", "operate", "services", "migrate")
GENERATED_PAGES = ("reference/commands.md", "reference/options.md")
TASK_PAGE_MAX = 1_500
TASK_PAGES_MAX = 43_000
REFERENCE_MAX = 16_994
"""The hand-written reference of 0.5.0, plus 5,000 words."""


def count_words(*folders: str) -> dict[str, int]:
    return {
        f"{folder}/{page.name}": len(page.read_text().split())
        for folder in folders
        for page in (DOCS / folder).glob("*.md")
    }


def test_each_task_page_is_within_the_limit():
    for page, count in count_words(*TASK_FOLDERS).items():
        assert count <= TASK_PAGE_MAX, page


def test_task_pages_together_are_within_the_limit():
    assert 0 < sum(count_words(*TASK_FOLDERS).values()) <= TASK_PAGES_MAX


def test_hand_written_reference_is_within_the_limit():
    counts = count_words("reference")
    total = sum(count for page, count in counts.items() if page not in GENERATED_PAGES)
    assert 0 < total <= REFERENCE_MAX
