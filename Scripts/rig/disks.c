// Preloaded into a node, delays or fails its disk operations as the link $DISK_FAULT describes; see disks.py.
#define _GNU_SOURCE
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { HANGS = -1, FAILS = -2 };

// The delay in milliseconds, HANGS or FAILS.
static int delay_of(const char *operation, int file) {
    char fault[512] = "", operations[32], part[256], link[32], path[4096] = "";
    int delay;
    if (readlink(getenv("DISK_FAULT"), fault, sizeof fault - 1) < 0) return 0;
    if (sscanf(fault, "%31s %d %255s", operations, &delay, part) != 3) return 0;
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    if (readlink(link, path, sizeof path - 1) < 0) return 0;
    return strstr(operations, operation) && strstr(path, part) ? delay : 0;
}

// Waits for the delay, and returns whether the operation proceeds.
static int admit(const char *operation, int file) {
    int delay, saved = errno;
    while ((delay = delay_of(operation, file)) == HANGS) usleep(20000);
    if (delay > 0) usleep(delay * 1000);
    errno = delay == FAILS ? EIO : saved;
    return delay != FAILS;
}

int fsync(int file) { return admit("sync", file) ? syscall(SYS_fsync, file) : -1; }

int fdatasync(int file) { return admit("sync", file) ? syscall(SYS_fdatasync, file) : -1; }

ssize_t pwrite(int file, const void *bytes, size_t count, off_t offset) {
    return admit("write", file) ? syscall(SYS_pwrite64, file, bytes, count, offset) : -1;
}

ssize_t pread(int file, void *bytes, size_t count, off_t offset) {
    struct stat status;
    if (fstat(file, &status) == 0 && status.st_mode & S_ISVTX) {
        errno = EIO;
        return -1;
    }
    return admit("read", file) ? syscall(SYS_pread64, file, bytes, count, offset) : -1;
}
