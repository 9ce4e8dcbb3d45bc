"""One command from start to end: run it, retry it, wait for the cluster, and print the result."""
