"""What the commands refuse, applied to a whole change: crm text, a file, a shadow configuration.

`change` is the entry point. Only what a change adds or alters is reported, so a fault that is
already stored does not block other changes.
"""
