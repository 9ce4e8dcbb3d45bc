"""The test suites of Pacemaker, pcs and crmsh, run against pcsx. README.md describes them."""
