"""Exchange with Pacemaker: its older schemas, its tools' formats, and moves in both directions."""
