"""The options and attributes that the CIB stores as name-value pairs."""
