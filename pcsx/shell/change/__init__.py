"""The way of a change through the shell: gather facts, commit it, and wait for its result."""
