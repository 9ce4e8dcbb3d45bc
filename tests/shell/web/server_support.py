"""Helpers that `test_server.py` shares with other tests."""

from pcsx.errors import Failed


class PaperHelper:
    """Answers as the helper would, and remembers what it was asked."""

    def __init__(self):
        self.asked = []

    def ask(self, words, *, settle=False):
        self.asked.append(words)
        if "broken" in words:
            raise Failed("it broke", "Mend it.")
        return {"ok": True, "text": "because"}

    def definition(self, resource):
        part = {
            "id": resource,
            "kind": "primitive",
            "agent": "ocf:pcsx:dummy",
            "description": "",
            "parameters": [["fake", resource, ""]],
            "meta": [],
            "operations": [],
        }
        return {"ok": True, "parts": [part], "constraints": []}
