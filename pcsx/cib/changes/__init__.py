"""Changes to the CIB: patches, their replication and history, and what no change may revert."""
