"""The user's terminal and files, and the forms of errors and JSON results."""
