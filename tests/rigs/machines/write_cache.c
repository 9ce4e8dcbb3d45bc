/* Gives the disks of User-mode Linux a write cache that a power cut loses. It is preloaded.
 *
 * Before each write to NAME.disk, the bytes that it replaces are appended to NAME.disk.undo, and a
 * flush empties that file. When the machine next starts, disk_machines.py undoes what is left.
 *
 * With HOST_FLUSH defined, nothing is undone, and each flush goes to the host's disk.
 */
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#define MAX_FDS 1024
#define CACHE_BYTES (64 << 20)
#define CHUNK_BYTES (64 << 10)

static int undo_fd[MAX_FDS]; /* 0 if the descriptor is not a disk's */
static size_t cached_bytes[MAX_FDS];
static long io_thread;

static int is_disk(int fd)
{
    return fd >= 0 && fd < MAX_FDS && undo_fd[fd] > 0;
}

static int flush(int fd)
{
    cached_bytes[fd] = 0;
#ifdef HOST_FLUSH
    return fdatasync(fd);
#else
    return ftruncate(undo_fd[fd], 0);
#endif
}

int open64(const char *path, int flags, ...)
{
    va_list arguments;
    va_start(arguments, flags);
    int mode = va_arg(arguments, int);
    va_end(arguments);

    int fd = syscall(SYS_openat, AT_FDCWD, path, flags, mode);
    if (fd < 0 || fd >= MAX_FDS)
        return fd;

    /* The descriptor's number is being reused. */
    if (is_disk(fd))
        close(undo_fd[fd]);
    undo_fd[fd] = 0;

    const char *suffix = strrchr(path, '.');
    if (suffix && !strcmp(suffix, ".disk")) {
        char undo[512];
        snprintf(undo, sizeof undo, "%s.undo", path);
        undo_fd[fd] = syscall(SYS_openat, AT_FDCWD, undo, O_WRONLY | O_CREAT | O_APPEND, 0600);
    }
    return fd;
}

ssize_t pwrite64(int fd, const void *data, size_t length, off64_t offset)
{
    static char replaced[CHUNK_BYTES]; /* the kernel has one thread for all disks */

    if (!is_disk(fd))
        return syscall(SYS_pwrite64, fd, data, length, offset);

    if (!io_thread)
        io_thread = syscall(SYS_gettid);
    cached_bytes[fd] += length;
#ifdef HOST_FLUSH
    return syscall(SYS_pwrite64, fd, data, length, offset);
#endif

    if (cached_bytes[fd] > CACHE_BYTES)
        flush(fd);

    for (size_t done = 0; done < length; done += CHUNK_BYTES) {
        size_t wanted = length - done < CHUNK_BYTES ? length - done : CHUNK_BYTES;
        ssize_t size = pread64(fd, replaced, wanted, offset + done);
        if (size <= 0)
            break;

        uint64_t header[2] = {offset + done, size};
        struct iovec entry[2] = {{header, sizeof header}, {replaced, size}};
        if (writev(undo_fd[fd], entry, 2) < 0)
            return -1;
    }
    return syscall(SYS_pwrite64, fd, data, length, offset);
}

/* The kernel reports a flush as done without calling fdatasync(), so watch the requests that its
 * I/O thread receives. test_rig.py fails if a new kernel lays them out differently.
 */
struct disk_request {
    void *block_request;
    int fds[2];
    uint64_t offsets[3];
    int sector_size;
    int error;
    int segments; /* only a flush has none */
};

ssize_t read(int fd, void *data, size_t length)
{
    static int requests_fd = -1;

    ssize_t size = syscall(SYS_read, fd, data, length);
    if (requests_fd < 0 && io_thread && io_thread == syscall(SYS_gettid))
        requests_fd = fd;
    if (fd != requests_fd || size <= 0)
        return size;

    struct disk_request **requests = data;
    for (size_t i = 0; i < size / sizeof *requests; i++) {
        if (requests[i]->segments == 0 && is_disk(requests[i]->fds[0]))
            flush(requests[i]->fds[0]);
    }
    return size;
}
