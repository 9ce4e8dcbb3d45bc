"""`pcsx web`: the web UI, which acts with the permissions of the user who started it.

`overview`, `definition`, `journal`, `incidents`, `timeline` and `user_actions` are pure
computation. `program`, `server`, `live`, `watcher`, `records` and `helper` do the I/O. The
browser's files are in `page/` and need no build step.
"""
