"""The configuration syntax of crmsh: a parser and a printer, with one module per kind of element.

`read` parses text into definitions (element trees without the ids that can be generated),
`Workspace` applies them to a configuration, and `show` prints one. Printed text always parses back
to the same configuration; whatever the syntax cannot express is printed as `xml`. `shell/editing/`
adds validation and commits.
"""
