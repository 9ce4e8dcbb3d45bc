"""Recovery from failed starts, stops, probes and live migrations."""
