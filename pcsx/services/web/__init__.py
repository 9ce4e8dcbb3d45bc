"""The web servers Apache and nginx."""
