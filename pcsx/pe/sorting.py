"""Merge sort as in Pacemaker, for comparisons that are not transitive."""

from collections.abc import Callable


def merge_sorted[T](items: list[T], compare: Callable[[T, T], int]) -> list[T]:
    """Return *items* sorted by *compare*. Equal items keep their order.

    Pacemaker's comparisons are not always transitive, so the result depends on the algorithm: split
    in halves (the first is the smaller one), sort and merge them.
    """
    if len(items) < 2:
        return list(items)
    middle = len(items) // 2
    left = merge_sorted(items[:middle], compare)
    right = merge_sorted(items[middle:], compare)
    merged: list[T] = []
    i = j = 0
    while i < len(left) and j < len(right):
        if compare(left[i], right[j]) > 0:
            merged.append(right[j])
            j += 1
        else:
            merged.append(left[i])
            i += 1
    return merged + left[i:] + right[j:]
