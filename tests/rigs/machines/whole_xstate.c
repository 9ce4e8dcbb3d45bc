/* Let User-mode Linux 6.1 run on processors with AMX. machines.py preloads this library.
 *
 * That kernel restores the floating-point registers of its processes from a buffer that ends before
 * AMX's, and the host accepts only a buffer of the full size. No process in a machine can use AMX,
 * so zeros can stand for the rest.
 */
#define _GNU_SOURCE
#include <cpuid.h>
#include <dlfcn.h>
#include <elf.h>
#include <linux/ptrace.h>
#include <string.h>
#include <sys/types.h>
#include <sys/uio.h>

static long (*libc_ptrace)(int, pid_t, void *, void *);
static unsigned whole_size;
static char whole[1 << 16]; /* not on the stack, because a kernel's stacks are small */

__attribute__((constructor)) static void prepare(void)
{
    unsigned unused;

    libc_ptrace = dlsym(RTLD_NEXT, "ptrace");
    __cpuid_count(0xd, 0, unused, whole_size, unused, unused);
}

long ptrace(int request, pid_t pid, void *address, void *data)
{
    struct iovec *given = data, padded = {whole, whole_size};

    if (request == PTRACE_SETREGSET && (long)address == NT_X86_XSTATE &&
        given->iov_len < whole_size && whole_size <= sizeof whole) {
        memcpy(whole, given->iov_base, given->iov_len);
        data = &padded;
    }
    return libc_ptrace(request, pid, address, data);
}
