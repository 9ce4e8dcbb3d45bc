"""The agent `ocf:pcsx:galera-tls`, which writes the TLS settings of a server before that starts.

All servers share one key, and accept only a peer that has it.
"""
