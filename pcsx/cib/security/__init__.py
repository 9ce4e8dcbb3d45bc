"""Who may read and change which parts of the CIB, and which of its values are secret."""
