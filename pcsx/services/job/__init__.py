"""Scheduled jobs, which run on one node and never overlap or repeat."""
