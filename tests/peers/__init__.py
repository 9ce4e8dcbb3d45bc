"""Corosync and Pacemaker in namespaces, for benchmarks and comparisons: see README.md."""
