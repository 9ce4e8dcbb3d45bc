"""The generator of scenarios: what can be drawn, how it is combined, and what has been covered."""
