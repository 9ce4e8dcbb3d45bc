"""Random configurations, and a checker of mandatory constraints that shares no scheduler code."""
