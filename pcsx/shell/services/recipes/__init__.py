"""Recipes: the configuration of common services in crm syntax, generated from a few parameters.

A `Recipe` is composed of parts (`part.py`), each with a piece of the text (`template.py`).
`catalog.py` collects the recipes, and `applying.py` has the steps of `pcsx recipe`. Before the
change, `survey.py` checks the parts' prerequisites on the nodes. Afterwards, `coming_up.py` waits
for the service.
"""
