// Preloaded into a node, advances its calendar time by AHEAD seconds; see clocks.py.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#ifdef AHEAD_FILE
// The seconds are in a shared file instead, so that a test can change them for all processes at once.
static const volatile int64_t *ahead;
#define AHEAD (ahead ? *ahead : 0)

__attribute__((constructor)) static void map_file(void) {
    int file = open(AHEAD_FILE, O_RDONLY);
    ahead = mmap(NULL, sizeof *ahead, PROT_READ, MAP_SHARED, file, 0);
    if (ahead == MAP_FAILED) abort();
    close(file);
}
#endif

int clock_gettime(clockid_t clock, struct timespec *time) {
    int result = syscall(SYS_clock_gettime, clock, time);
    if (result == 0 && clock == CLOCK_REALTIME) time->tv_sec += AHEAD;
    return result;
}

// The kernel compares a deadline with the true time. Deadlines on other clocks are far smaller.
static struct timespec corrected(struct timespec deadline) {
    if (deadline.tv_sec > time(NULL) + AHEAD / 2) deadline.tv_sec -= AHEAD;
    return deadline;
}

int pthread_cond_timedwait(pthread_cond_t *condition, pthread_mutex_t *mutex, const struct timespec *deadline) {
    typeof(pthread_cond_timedwait) *wait = dlsym(RTLD_NEXT, "pthread_cond_timedwait");
    struct timespec end = corrected(*deadline);
    return wait(condition, mutex, &end);
}

int sem_timedwait(sem_t *semaphore, const struct timespec *deadline) {
    struct timespec end = corrected(*deadline);
    return sem_clockwait(semaphore, CLOCK_REALTIME, &end);
}
