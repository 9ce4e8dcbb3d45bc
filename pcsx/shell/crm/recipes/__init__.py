"""Recipes: common configurations in crm's language, generated from a few values.

`recipe.py` defines a recipe and `catalog.py` lists all; each service has a file. Before a change,
`survey.py` asks the nodes for the facts that a recipe needs (`pe/reserve/machine/`). After it,
`coming_up.py` waits for the service.
"""
