"""The rules that `review.py` lists. They report only the faults that a change introduces."""
