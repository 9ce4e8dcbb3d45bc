"""The agent `ocf:pcsx:drbd-ipsec`, which protects a DRBD resource as a volume's mirror is."""
