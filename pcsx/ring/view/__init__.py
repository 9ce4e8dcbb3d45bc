"""Membership views and the total order of their messages: extended virtual synchrony.

`membership.py` forms views: open it first. `peers` decides which nodes can be members, with the
help of `cliques` (one-way links) and `damping` (nodes that fail again and again). `total_order`
orders the messages of one view, as `coordinator_order` (with `batches`) or as `member_order`.
`recovery` computes where an old view ends.
"""
