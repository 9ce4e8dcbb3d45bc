"""An NFS server."""
