"""Keys of the cluster: the rotation of the shared key, and of each node's own key."""
