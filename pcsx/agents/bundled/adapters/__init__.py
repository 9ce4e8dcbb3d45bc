"""The program that runs adapters, which report for a replicated service's stock agent.

Every few seconds, the daemon runs `__main__.py` for each active instance of an agent in `ADAPTERS`.
An adapter is a service's `adapter.py`, with `observe(instance: ObservedInstance) -> AgentHealth`.
Its result needs a text, and a `ReplicaState` with whatever is known. If it raises an exception or
takes too long, the state is unknown. Like the bundled agents, it imports no third-party package.
"""
