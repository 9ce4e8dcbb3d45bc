"""`python -m tests.generate`: write completions/, man/ and the generated reference anew."""

from tests.generate import ROOT, write

for path in write():
    print(path.relative_to(ROOT))
