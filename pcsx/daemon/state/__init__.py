"""The cluster state that all parts read, and the records and messages that they exchange.

These are values and their rules. No module here knows events or effects.
"""
