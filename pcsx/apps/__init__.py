"""Services as typed, stored objects: from a specification to resources, without any I/O.

`toml_file.py` reads the values that a user has chosen, and `spec.py` gives them their types. Each
service's `build.py` builds its resources from them, with `elements.py`. `merge.py` merges those
into the configuration (`configured.py`), where `revisions.py` also stores the values. `stored.py`
reads them back, with whatever an administrator has changed by hand.
"""
