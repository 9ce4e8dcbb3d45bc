"""Everything that pcsx knows about particular services, with one folder for each.

`model.py` defines the description of a service, and `catalog.py` lists them all. `ocf/`, `recipes/`
and `databases/` are shared by the services. ARCHITECTURE.md explains the files of a folder.
"""
