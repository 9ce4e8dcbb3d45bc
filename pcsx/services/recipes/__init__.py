"""Recipes: the configuration of common services in crm syntax, generated from a few parameters.

`recipe.py` defines what a recipe is, `catalog.py` lists them, and each service has a module. Before
the change, `survey.py` checks the recipe's prerequisites on the nodes (`readiness/machine/`).
Afterwards, `coming_up.py` waits for the service.
"""
