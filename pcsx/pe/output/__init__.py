"""A working set or a transition as text, XML or a graph."""
