"""Advice on a cluster that Pacemaker manages."""
