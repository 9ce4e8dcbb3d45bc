"""The configured alerts, and the options of the bundled alert agents."""
