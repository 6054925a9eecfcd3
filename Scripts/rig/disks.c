// Preloaded into a node, delays its disk operations as the link $DISK_FAULT describes; see disks.py.
#define _GNU_SOURCE
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

// The delay in milliseconds; negative while the operation hangs.
static int delay_of(const char *operation, int file) {
    char fault[512] = "", operations[32], part[256], link[32], path[4096] = "";
    int delay;
    if (readlink(getenv("DISK_FAULT"), fault, sizeof fault - 1) < 0) return 0;
    if (sscanf(fault, "%31s %d %255s", operations, &delay, part) != 3) return 0;
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    if (readlink(link, path, sizeof path - 1) < 0) return 0;
    return strstr(operations, operation) && strstr(path, part) ? delay : 0;
}

static int delayed(const char *operation, int file) {
    int delay, saved = errno;
    while ((delay = delay_of(operation, file)) < 0) usleep(20000);
    if (delay > 0) usleep(delay * 1000);
    errno = saved;
    return file;
}

int fsync(int file) { return syscall(SYS_fsync, delayed("sync", file)); }

int fdatasync(int file) { return syscall(SYS_fdatasync, delayed("sync", file)); }

ssize_t pwrite(int file, const void *bytes, size_t count, off_t offset) {
    return syscall(SYS_pwrite64, delayed("write", file), bytes, count, offset);
}

ssize_t pread(int file, void *bytes, size_t count, off_t offset) {
    return syscall(SYS_pread64, delayed("read", file), bytes, count, offset);
}
