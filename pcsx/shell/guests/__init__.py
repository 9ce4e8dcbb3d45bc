"""Virtual machines: their definitions, their conversion and their live migrations."""
