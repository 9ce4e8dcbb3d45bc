"""Replace a name that other modules import lazily.

A lazy import is resolved once. If only the definition were replaced, an importer would either miss
the replacement, or keep it for all later tests.
"""

import ast
from functools import cache
from pathlib import Path

import pytest

import pcsx


def patch_with_importers(monkeypatch: pytest.MonkeyPatch, target: str, value: object) -> None:
    """Replace *target*, such as `pcsx.cli.run`, in its module and wherever it is a lazy import."""
    # The importers go first, so that they resolve and later restore the original.
    for imported_name in _list_lazy_imports(target):
        monkeypatch.setattr(imported_name, value)
    monkeypatch.setattr(target, value)


@cache
def _list_lazy_imports(target: str) -> list[str]:
    module, _, name = target.rpartition(".")
    package = Path(pcsx.__file__).parent

    names = []
    for file in sorted(package.rglob("*.py")):
        source = file.read_text()
        if f"lazy from {module} import" not in source:
            continue

        importer = ".".join(file.relative_to(package.parent).with_suffix("").parts)
        for statement in ast.parse(source).body:
            if isinstance(statement, ast.ImportFrom) and statement.module == module:
                aliases = (alias for alias in statement.names if alias.name == name)
                names += (f"{importer}.{alias.asname or name}" for alias in aliases)
    return names
