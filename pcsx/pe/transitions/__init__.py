"""The scheduler's result: how a transition is built from the actions, and how it is run."""
