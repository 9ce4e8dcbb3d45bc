"""Resource and fence agents as commands use them: lookup, parameters and single runs."""
