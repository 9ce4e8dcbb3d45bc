#!/bin/sh
# The agent's entry point for a daemon of 0.6.0 or older.
exec /bin/sh "${0%/*}/../../services/nfs/nfsstate.sh" "$@"
