/* The `pcsx` command of the deb and the rpm: execute the Python of the current runtime.
 *
 * The link is resolved first. A process that knew its runtime only by the link would load the
 * modules of another build after an upgrade.
 */

#define _GNU_SOURCE
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define CURRENT "/usr/lib/pcsx/current"

static _Noreturn void fail(const char *path)
{
    fprintf(stderr, "Error: cannot run %s: %s\n  %s\n", path, strerror(errno),
            "Complete the installation of the package pcsx, or reinstall it.");
    exit(1);
}

int main(int argc, char **argv)
{
    char runtime[PATH_MAX];
    if (!realpath(CURRENT, runtime))
        fail(CURRENT);

    char **words = calloc(argc + 4, sizeof *words);
    if (!words || asprintf(&words[0], "%s/bin/python3", runtime) < 0
        || asprintf(&words[2], "%s/bin/start.py", runtime) < 0)
        abort();
    words[1] = "-I";
    /* argv[0] is passed on, because pcsx acts as the tool whose name it is called by. */
    memcpy(words + 3, argv, argc * sizeof *argv);

    execv(words[0], words);
    fail(words[0]);
}
