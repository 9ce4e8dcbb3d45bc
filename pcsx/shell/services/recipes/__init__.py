"""Recipes: what the shell adds to a service's specification (`pcsx/apps/`).

A `Recipe` asks the nodes for defaults and prerequisites (`survey.py`), and `catalog.py` collects
the recipes. `change.py` puts any number of services into one commit, for `pcsx recipe`, for
`pcsx app` and for a file (`from_file.py`). Afterwards, `coming_up.py` waits for the services.
"""
