"""The CIB (Cluster Information Base): the cluster's configuration and status, in Pacemaker's XML.

This package has the document itself, its typed objects, edits, patches, validation and replication.
"""
