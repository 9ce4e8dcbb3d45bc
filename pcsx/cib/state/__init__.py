"""The CIB's status section: operation histories, transient attributes and tickets."""
