"""`pcsx web`: shows the cluster on a web page, with the rights of the user who started it.

`overview`, `definition`, `journal`, `incidents`, `timeline` and `wishes` only compute; `server`,
`watcher`, `records` and `helper` do input and output. The page itself is in `page/` and needs no
build step.
"""
