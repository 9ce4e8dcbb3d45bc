"""Open text in the user's editor, and make sure that the edits are never lost.

If the result has errors, the user can edit it again. The file is created in the user's state
directory rather than in /tmp, so it also survives a closed terminal.
"""

import itertools
import os
import shlex
import signal
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path

from pcsx.errors import Failed, Finding, PcsxError, Refused
from pcsx.shell.base import user_dirs
from pcsx.shell.base.asking import choice, print_error
from pcsx.system.programs import run_attached


def configured_editor() -> str:
    """Return the editor command from `EDITOR` or `VISUAL`, or an empty string."""
    return os.environ.get("EDITOR") or os.environ.get("VISUAL") or ""


def edit(text: bytes, suffix: str, apply_file: Callable[[str], object], *, load: str) -> bool:
    """Open *text* in the editor, and call *apply_file* with the path; False if nothing changed.

    If *apply_file* fails, a user at a terminal can edit again. Otherwise the file is kept, and the
    error suggests the command *load*, in which `{}` stands for the path.
    """
    path = _new_file(text, suffix)
    while True:
        try:
            _run_editor(path)
            is_changed = _differs(path, text)
            if is_changed:
                apply_file(str(path))
            path.unlink(missing_ok=True)
            return is_changed
        except PcsxError as error:
            if not _differs(path, text):
                path.unlink(missing_ok=True)
                raise

            hint = f"Correct that file, then run: {load.format(path)}"
            kept = Finding.error(
                "edit-kept", str(path), f"your edits were saved in {path}", hint=hint
            )
            if sys.stdin.isatty():
                print_error(error)
                if choice("Edit it again? [y]es [n]o", "yn", default="y") == "y":
                    continue
                raise Refused([kept]) from error

            if isinstance(error, Refused):
                raise Refused([*error.findings, kept]) from error
            print(f"Your edits were saved in {path}", file=sys.stderr)
            raise


def _new_file(text: bytes, suffix: str) -> Path:
    """Write *text* to a new file that only this user can read, without overwriting older ones."""
    names = ("edited" + (f"-{n}" if n > 1 else "") + suffix for n in itertools.count(1))
    path = next(path for path in map(user_dirs.directory, names) if not path.exists())
    try:
        try:
            path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            path.touch(mode=0o600, exist_ok=False)
        except OSError:  # a user without a home directory
            handle, name = tempfile.mkstemp(suffix, "pcsx-edited-")
            os.close(handle)
            path = Path(name)
        path.write_bytes(text)
    except OSError as error:
        raise Failed(f"cannot write {path}: {error.strerror}") from error
    return path


def _differs(path: Path, text: bytes) -> bool:
    return path.exists() and path.read_bytes() != text


def _run_editor(path: Path) -> None:
    editor = configured_editor() or "vi"
    handler = signal.signal(signal.SIGINT, lambda *_: None)  # Ctrl-C is meant for the editor
    try:
        status = run_attached([*shlex.split(editor), str(path)])
    except (OSError, ValueError) as error:
        why = getattr(error, "strerror", error)
        raise Failed(f"cannot run the editor {editor}: {why}", "Set EDITOR.") from error
    finally:
        signal.signal(signal.SIGINT, handler)
    if status:
        raise Failed(f"the editor exited with status {status}; nothing was changed")
