"""Makes a service's configuration files follow it from node to node.

Each readiness round tells the file service what is *covered* (`discovery`). The service watches
those files (`watch`), and exchanges what it knows with the other nodes (`follower`). `revisions`
decides whose version is the newer one. A standby only *stages* that version, so that a tool such as
Ansible finds the files as it has left them. The daemon installs it just before the resource starts,
and falls back if that fails (`installer`). `remarks` words what cannot follow.
"""
