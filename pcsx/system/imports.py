"""Controls when a process imports its modules, and how much of them it keeps.

Imported code is most of the start-up time of a command, and most of the memory of a node.
"""

import sys
from collections.abc import Iterable, Sequence
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from types import FunctionType, LazyImportType, ModuleType

_LAUNCHERS = ("__main__", "pcsx.__main__", "pcsx.cli", "pcsx.shell", "pcsx.daemon.main")
"""The modules that start a daemon. Their lazy imports are the other programs that they can run."""
_LEFT_LAZY = ("_colorize", "InterpreterPoolExecutor", "ProcessPoolExecutor")
"""Large lazy imports of the standard library. The first is for tracebacks, which read the disk."""


def defer_imports() -> None:
    """Make all later imports of pcsx and of the standard library lazy.

    This is for a process that may wait for the disk at any time, and that does not drop root.
    """
    sys.set_lazy_imports_filter(_may_be_lazy)
    sys.set_lazy_imports("all")


def _may_be_lazy(importer: str | None, _imported: str, _names: Sequence[str] | None) -> bool:
    # Other libraries may rely on the side effects of their imports.
    package = (importer or "").partition(".")[0]
    return package in ("pcsx", "click", "__main__") or package in sys.stdlib_module_names


def complete_imports() -> None:
    """Resolve the lazy imports of all loaded modules.

    Call this before a process does work that must not wait for the disk.
    """
    sys.set_lazy_imports("normal")

    completed: set[str] = set()
    while pending := sys.modules.keys() - completed:
        for name in sorted(pending):
            _resolve_lazy_imports(sys.modules[name])
        completed |= pending


def _resolve_lazy_imports(module: object) -> None:
    if getattr(module, "__name__", "").startswith(_LAUNCHERS):
        return

    for name, value in list(getattr(module, "__dict__", {}).items()):
        if type(value) is LazyImportType and name not in _LEFT_LAZY:
            getattr(module, name)


def discard_annotations() -> None:
    """Drop the annotations of the functions in the modules of pcsx that are imported from now on.

    Python keeps them as a second function beside each, which is an eighth of a daemon's memory.
    The annotations of fields remain.
    """
    sys.meta_path.insert(0, _TrimmingFinder)


class _TrimmingFinder:
    @staticmethod
    def find_spec(
        name: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        if not name.startswith("pcsx."):
            return None

        spec = PathFinder.find_spec(name, path, target)
        if spec is not None and type(spec.loader) is SourceFileLoader:
            spec.loader = _TrimmingLoader(name, spec.loader.path)
        return spec


class _TrimmingLoader(SourceFileLoader):
    """Trims each module as it is loaded, so that the next one reuses the freed memory."""

    def exec_module(self, module: ModuleType) -> None:
        super().exec_module(module)
        _trim(vars(module).values(), module.__name__)


def _trim(values: Iterable[object], module: str) -> None:
    """Drop the annotations of those *values* that *module* defines, and of their methods."""
    for value in values:
        if type(value) is FunctionType:
            if value.__module__ == module:
                value.__annotate__ = None
        elif type(value) is property:
            _trim([value.fget], module)
        elif type(value) is staticmethod or type(value) is classmethod:
            _trim([value.__func__], module)
        elif isinstance(value, type) and value.__module__ == module:
            methods = [member for member in vars(value).values() if not isinstance(member, type)]
            _trim(methods, module)
