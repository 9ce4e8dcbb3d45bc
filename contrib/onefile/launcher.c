/* The start of the standalone binary: unpack the runtime once, and then execute its Python.
 *
 * The runtime has to be on disk, because shared libraries cannot be loaded from an archive, and
 * because the daemon runs its agents with the same interpreter. Each build has its own directory,
 * so a new binary never changes the files of a running daemon.
 *
 * The file is this program, a gzip stream and a trailer; build.py describes the last two.
 */

#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>
#include <zlib.h>

#define SYSTEM_RUNTIMES "/usr/local/lib/pcsx"
#define SELF "/proc/self/exe"
#define PYTHON "bin/python3"
#define MAGIC "pcsx-bin"
#define CACHE_HINT "To use another directory, set PCSX_CACHE."

struct trailer {
    char build[33];
    char payload_offset[17];
    char magic[sizeof MAGIC];
};

/* The directory that is being filled, which a failure must not leave behind. */
static char *staging;

static int remove_entry(const char *path, const struct stat *status, int type, struct FTW *walk)
{
    return remove(path);
}

static void remove_staging(void)
{
    if (staging)
        nftw(staging, remove_entry, 16, FTW_DEPTH | FTW_PHYS);
    staging = NULL;
}

static _Noreturn void fail(const char *action, const char *path, const char *why, const char *hint)
{
    fprintf(stderr, "Error: cannot %s %s: %s\n  %s\n", action, path, why, hint);
    remove_staging();
    exit(1);
}

static _Noreturn void fail_to_write(const char *path)
{
    fail("unpack pcsx to", path, strerror(errno), CACHE_HINT);
}

static _Noreturn void fail_as_damaged(void)
{
    fail("run", program_invocation_name, "the file is incomplete or damaged", "Copy it again.");
}

static char *join(const char *first, const char *separator, const char *second)
{
    char *text;
    if (asprintf(&text, "%s%s%s", first, separator, second) < 0)
        abort();
    return text;
}

static const char *variable(const char *name)
{
    const char *value = getenv(name);
    return value && *value ? value : NULL;
}

static struct trailer read_trailer(int binary)
{
    struct trailer trailer;
    if (lseek(binary, -(off_t)sizeof trailer, SEEK_END) < 0
        || read(binary, &trailer, sizeof trailer) != sizeof trailer
        || memcmp(trailer.magic, MAGIC, sizeof MAGIC) != 0
        || strspn(trailer.build, "0123456789abcdef") != sizeof trailer.build - 1
        || trailer.build[sizeof trailer.build - 1] != '\0')
        fail_as_damaged();
    return trailer;
}

static void create_directories(char *path)
{
    for (char *slash = path; (slash = strchr(slash + 1, '/'));) {
        *slash = '\0';
        mkdir(path, 0755);
        *slash = '/';
    }
    if (mkdir(path, 0755) < 0 && errno != EEXIST)
        fail_to_write(path);
}

/* Whoever else can change a directory on the way could have this user run their code. */
static void require_private(const char *directory)
{
    struct stat root, status;
    char *path = join(directory, "", "");
    stat("/", &root); /* in a user namespace, root's files have another owner than 0 */
    for (; *path; *strrchr(path, '/') = '\0') {
        if (lstat(path, &status) < 0)
            fail_to_write(path);
        bool is_owned = status.st_uid == geteuid() || status.st_uid == root.st_uid;
        bool has_own_group = status.st_gid == geteuid() && status.st_gid == getegid();
        bool is_shared = status.st_mode & (has_own_group ? S_IWOTH : S_IWOTH | S_IWGRP);
        if (!is_owned || (is_shared && !(status.st_mode & S_ISVTX)))
            fail("run pcsx from", path, "another user can write to it", CACHE_HINT);
    }
}

static void extract_file(gzFile payload, const char *path, unsigned mode, unsigned long size)
{
    static char buffer[1 << 16];
    FILE *file = fopen(path, "wx");
    if (!file || fchmod(fileno(file), mode) < 0)
        fail_to_write(path);
    while (size > 0) {
        int count = gzread(payload, buffer, size < sizeof buffer ? size : sizeof buffer);
        if (count <= 0)
            fail_as_damaged();
        if (fwrite(buffer, count, 1, file) != 1)
            fail_to_write(path);
        size -= count;
    }
    if (fclose(file) != 0)
        fail_to_write(path);
}

static void extract_all(gzFile payload)
{
    char line[1024], name[1024];
    unsigned mode;
    unsigned long size;
    while (gzgets(payload, line, sizeof line)) {
        if (sscanf(line, "%o %lu %1023[^\n]", &mode, &size, name) != 3 || strstr(name, "../"))
            fail_as_damaged();
        char *path = join(staging, "/", name);
        if (!S_ISDIR(mode))
            extract_file(payload, path, mode & 0755, size);
        else if (mkdir(path, 0755) < 0)
            fail_to_write(path);
        free(path);
    }
    int error;
    gzerror(payload, &error); /* includes a wrong checksum */
    if (error != Z_OK || gzdirect(payload))
        fail_as_damaged();
}

static void unpack(int binary, const struct trailer *trailer, const char *parent)
{
    struct statvfs file_system;
    if (statvfs(parent, &file_system) == 0 && file_system.f_flag & ST_NOEXEC)
        fail("unpack pcsx to", parent, "the file system is mounted noexec", CACHE_HINT);
    if (!(staging = mkdtemp(join(parent, "/", ".unpacking-XXXXXX"))))
        fail_to_write(parent);
    if (lseek(binary, strtol(trailer->payload_offset, NULL, 16), SEEK_SET) < 0)
        fail_as_damaged();
    extract_all(gzdopen(binary, "rb"));
    /* Without the sync, a power cut could leave a runtime of empty files under its final name. */
    int directory = open(staging, O_RDONLY | O_CLOEXEC);
    if (directory < 0 || fchmod(directory, 0755) < 0 || syncfs(directory) < 0)
        fail_to_write(parent);
    /* If the name is taken, another process has unpacked the same build in the meantime. */
    char *runtime = join(parent, "/", trailer->build);
    if (rename(staging, runtime) < 0 && errno != ENOTEMPTY && errno != EEXIST)
        fail_to_write(runtime);
    remove_staging();
}

static const char *choose_parent(const char *build)
{
    if (variable("PCSX_CACHE"))
        return variable("PCSX_CACHE");
    if (geteuid() == 0 || access(join(SYSTEM_RUNTIMES, "/", build), X_OK) == 0)
        return SYSTEM_RUNTIMES;
    if (variable("XDG_CACHE_HOME"))
        return join(variable("XDG_CACHE_HOME"), "/", "pcsx");
    return variable("HOME") ? join(variable("HOME"), "/", ".cache/pcsx") : SYSTEM_RUNTIMES;
}

static char *prepare_runtime(int binary)
{
    struct trailer trailer = read_trailer(binary);
    const char *chosen = choose_parent(trailer.build);
    mode_t mask = umask(022); /* services run pcsx's tools under their own users */
    if (access(chosen, F_OK) < 0)
        create_directories(join(chosen, "", ""));
    char *parent = realpath(chosen, NULL);
    if (!parent)
        fail_to_write(chosen);
    char *runtime = join(parent, "/", trailer.build);
    /* `pcsx install-unit` checks the system's directory. Refusing it here would stop a node. */
    bool needs_check = strcmp(chosen, SYSTEM_RUNTIMES) != 0;
    if (access(runtime, F_OK) < 0) {
        if (needs_check)
            require_private(parent);
        unpack(binary, &trailer, parent);
    }
    if (needs_check)
        require_private(runtime);
    umask(mask);
    return runtime;
}

int main(int argc, char **argv)
{
    char self[PATH_MAX] = "";
    int binary = open(SELF, O_RDONLY | O_CLOEXEC);
    if (binary < 0 || readlink(SELF, self, sizeof self - 1) < 0)
        fail("read", SELF, strerror(errno), "The file must be readable, and /proc mounted.");
    char *runtime = prepare_runtime(binary);
    char *python[] = {
        join(runtime, "/", PYTHON), "-I", join("-Xpcsx_binary", "=", self),
        join(runtime, "/", "bin/start.py"),
    };
    /* argv[0] is passed on, because pcsx acts as the tool whose name it is called by. */
    size_t count = sizeof python / sizeof *python;
    char **words = calloc(count + argc + 1, sizeof *words);
    if (!words)
        abort();
    memcpy(words, python, sizeof python);
    memcpy(words + count, argv, argc * sizeof *argv);
    execv(words[0], words);
    const char *why = strerror(errno);
    fail("run", words[0], why, join("To have it unpacked again, delete", " ", runtime));
}
