"""The part of the file service that serves applications."""
