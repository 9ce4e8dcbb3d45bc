"""The agent `ocf:pcsx:job`, and the process that performs each run.

On the job's node, the agent starts a systemd timer. The timer starts the *runner*, which claims the
run in the replicated log, has systemd run the job's service, and records the result. Unlike other
agents, both are clients of the daemon.
"""
