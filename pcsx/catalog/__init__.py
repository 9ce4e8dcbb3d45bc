"""What pcsx needs to know about each service, as data that every layer may read.

`model.py` defines a description, each service has one in a file of its name, and `tables.py` lists
them all. The services' code is in `pcsx/services/`.
"""
