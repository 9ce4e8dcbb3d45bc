"""How a transition is built from the actions, and how it is run."""
