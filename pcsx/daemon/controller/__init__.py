"""The work of the DC: decide when to plan, carry out transitions, open fencing cases.

`Controller` asks the scheduler for a transition when the cluster state changes, and runs it.
`ports/controller.py` has its events and effects.
"""
