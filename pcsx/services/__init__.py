"""The agents, checks and rules of particular services, with one folder for each.

`pcsx/catalog/` describes the services, and `ocf/` is shared by their agents. ARCHITECTURE.md
explains the files of a folder.
"""
