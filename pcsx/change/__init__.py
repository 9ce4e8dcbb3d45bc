"""The rules and the guard with which `pcsx/review.py` reviews every change of the configuration."""
