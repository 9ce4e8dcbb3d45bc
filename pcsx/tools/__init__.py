"""The commands of Pacemaker and Corosync by their old names, for people, agents and files.

`table` has the names, and each tool has the file of its name. A tool reads `port.ToolFacts`, which
a running cluster and a file both provide, and returns what to print and what to change. `call`
runs a tool, and finds out in which process it must run. `local` is the caller's own process.
"""
