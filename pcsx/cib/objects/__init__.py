"""The CIB's elements as immutable, typed objects. `document.py` reads the sections."""
