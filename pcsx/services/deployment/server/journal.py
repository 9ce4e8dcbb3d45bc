"""Sends a service's new journal entries to `pcsx logs --follow`."""

import json
import subprocess
import threading
from contextlib import suppress

from pcsx.files.channel import Channel, ConnectionLost
from pcsx.services.deployment.requests import JournalEntry, JournalRequest
from pcsx.system.app_secrets import hide_app_secrets


def serve_journal(channel: Channel, request: JournalRequest) -> None:
    start = f"--since=-{request['since_s']:.3f}s"
    if request["after_cursor"]:
        start = f"--after-cursor={request['after_cursor']}"
    alternatives = [word for match in request["matches"] for word in ("+", match)][1:]
    argv = ["journalctl", "--quiet", "--follow", "--no-tail", "--all", "--output=json", start]

    channel.tolerate_slow_reader()
    with subprocess.Popen([*argv, "--", *alternatives], stdout=subprocess.PIPE) as process:
        assert process.stdout is not None
        threading.Thread(target=_kill_at_hangup, args=(channel, process), daemon=True).start()
        try:
            for line in process.stdout:
                with suppress(ValueError):  # the last line of a journalctl that was killed
                    channel.send(_parse_entry(line))
        finally:
            process.kill()


def _kill_at_hangup(channel: Channel, process: subprocess.Popen[bytes]) -> None:
    with suppress(ConnectionLost):
        for _ in channel.receive_stream():
            pass
    process.kill()


def _parse_entry(line: bytes) -> JournalEntry:
    fields = json.loads(line)
    message = fields.get("MESSAGE") or ""
    if isinstance(message, list):  # the bytes of a message that is not plain text
        with suppress(TypeError):
            message = bytes(message).decode(errors="replace")

    return JournalEntry(
        cursor=fields["__CURSOR"],
        time_s=int(fields["__REALTIME_TIMESTAMP"]) / 1e6,
        source=str(fields.get("SYSLOG_IDENTIFIER") or fields.get("_COMM") or ""),
        message=hide_app_secrets(str(message)),
    )
