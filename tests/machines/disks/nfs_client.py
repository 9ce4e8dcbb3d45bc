"""`nfs_client.py FILE LOG`, on a machine: keeps FILE open and locked, and appends numbered lines.

LOG gets `NUMBER TIME` for each line that the server has acknowledged. The first error ends it.
"""

import fcntl
import os
import sys
import time
from itertools import count

if __name__ == "__main__":
    file = os.open(sys.argv[1], os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
    fcntl.lockf(file, fcntl.LOCK_EX)
    with open(sys.argv[2], "w", buffering=1) as log:
        for number in count():
            os.write(file, b"%d\n" % number)
            os.fsync(file)
            print(number, time.time(), file=log)
            os.fsync(log)  # the test reads it outside of the machine
            time.sleep(0.3)
