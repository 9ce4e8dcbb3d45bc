"""The means by which a part acts: the member's port, proposals to the log, and TCP dialogues."""
