"""The exit codes of Pacemaker's tools, and the exception that ends a call with one of them."""

from typing import Final

OK: Final = 0
ERROR: Final = 1
INVALID_PARAMETER: Final = 2
UNSUPPORTED: Final = 3
DENIED: Final = 4
USAGE: Final = 64
BAD_DATA: Final = 65
NO_INPUT: Final = 66
NO_HOST: Final = 68
CANNOT_CREATE: Final = 73
NO_OUTPUT: Final = 74
INVALID: Final = 78
DISCONNECTED: Final = 102
OLD: Final = 103
NO_SUCH: Final = 105
NO_QUORUM: Final = 106
UNSAFE: Final = 107
EXISTS: Final = 108
EXPIRED: Final = 110
NOT_YET: Final = 111
UNSATISFIED: Final = 113
TIMED_OUT: Final = 124

FAILED_TEXT: Final = "Error performing operation"
NO_SUCH_TEXT: Final = "No such device or address"

MEANINGS: Final = {
    0: ("OK", "OK"),
    1: ("ERROR", "Error occurred"),
    2: ("INVALID_PARAM", "Invalid parameter"),
    3: ("UNIMPLEMENT_FEATURE", "Unimplemented"),
    4: ("INSUFFICIENT_PRIV", "Insufficient privileges"),
    5: ("NOT_INSTALLED", "Not installed"),
    6: ("NOT_CONFIGURED", "Not configured"),
    7: ("NOT_RUNNING", "Not running"),
    8: ("PROMOTED", "Promoted"),
    9: ("FAILED_PROMOTED", "Failed in promoted role"),
    64: ("USAGE", "Incorrect usage"),
    65: ("DATAERR", "Invalid data given"),
    66: ("NOINPUT", "Input file not available"),
    67: ("NOUSER", "User does not exist"),
    68: ("NOHOST", "Host does not exist"),
    69: ("UNAVAILABLE", "Necessary service unavailable"),
    70: ("SOFTWARE", "Internal software bug"),
    71: ("OSERR", "Operating system error occurred"),
    72: ("OSFILE", "System file not available"),
    73: ("CANTCREAT", "Cannot create output file"),
    74: ("IOERR", "I/O error occurred"),
    75: ("TEMPFAIL", "Temporary failure, try again"),
    76: ("PROTOCOL", "Protocol violated"),
    77: ("NOPERM", "Insufficient privileges"),
    78: ("CONFIG", "Invalid configuration"),
    100: ("FATAL", "Fatal error occurred, will not respawn"),
    101: ("PANIC", "System panic required"),
    102: ("DISCONNECT", "Not connected"),
    103: ("OLD", "Update was older than existing configuration"),
    104: ("DIGEST", "Digest mismatch"),
    105: ("NOSUCH", "No such object"),
    106: ("QUORUM", "Quorum required"),
    107: ("UNSAFE", "Operation not safe"),
    108: ("EXISTS", "Requested item already exists"),
    109: ("MULTIPLE", "Multiple items match request"),
    110: ("EXPIRED", "Requested item has expired"),
    111: ("NOT_YET_IN_EFFECT", "Requested item is not yet in effect"),
    112: ("INDETERMINATE", "Could not determine status"),
    113: ("UNSATISFIED", "Not applicable under current conditions"),
    124: ("TIMEOUT", "Timeout occurred"),
    190: ("DEGRADED", "Service is active but might fail soon"),
    191: ("DEGRADED_PROMOTED", "Service is promoted but might fail soon"),
    193: ("NONE", "No exit status available"),
}
"""Pacemaker's name and text for each exit code."""


def meaning_of(status: int) -> str:
    """Return the text of an exit code."""
    return MEANINGS[status][1] if status in MEANINGS else "Unknown exit status"


class ToolError(Exception):
    """Ends a call with *status*. The text is printed after the name of the tool."""

    def __init__(self, text: str, status: int = USAGE) -> None:
        super().__init__(text)
        self.status = status


def failed(text: str, status: int) -> ToolError:
    """Return an error with the second line that `crm_resource` adds."""
    return ToolError(f"{text}\n{FAILED_TEXT}: {meaning_of(status)}", status)


def not_found(kind: str, name: str) -> ToolError:
    """Return the error for an unknown resource or node."""
    return failed(f"{kind} '{name}' not found", NO_SUCH)
