// Preloaded into the nodes that run under Valgrind; callgrind.py builds it.
//
// It slows the monotonic clocks and their timers by the factor SLOWDOWN, about as much as callgrind slows the code.
// Periodic work then adds almost nothing to the counts, and code that adapts to the time that a sync or a round trip
// takes decides as it does without Valgrind.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <semaphore.h>
#include <signal.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

enum { CLOCK_COUNT = 8, DESCRIPTOR_COUNT = 4096 };

// For each clock ID, the time in nanoseconds from which the clock is slow, or 0. The benchmark writes ORIGINS_PATH.
static const volatile int64_t *origins;
static clockid_t timer_clocks[DESCRIPTOR_COUNT];

// The C library's version of a function that this file replaces.
#define ORIGINAL(name)                                      \
    ({                                                      \
        static typeof(name) *original;                      \
        if (!original) original = dlsym(RTLD_NEXT, #name);  \
        original;                                           \
    })

__attribute__((constructor)) static void map_origins(void) {
    int file = open(ORIGINS_PATH, O_RDONLY);
    void *mapped = mmap(NULL, CLOCK_COUNT * sizeof *origins, PROT_READ, MAP_SHARED, file, 0);
    if (mapped == MAP_FAILED) abort();
    close(file);
    origins = mapped;
}

static int64_t origin_of(clockid_t clock) { return origins && clock >= 0 && clock < CLOCK_COUNT ? origins[clock] : 0; }

static int64_t nanoseconds(struct timespec time) { return time.tv_sec * INT64_C(1000000000) + time.tv_nsec; }

static struct timespec timespec_of(int64_t time) { return (struct timespec){time / 1000000000, time % 1000000000}; }

int clock_gettime(clockid_t clock, struct timespec *time) {
    if (ORIGINAL(clock_gettime)(clock, time) != 0) return -1;
    int64_t origin = origin_of(clock), now = nanoseconds(*time);
    if (origin && now > origin) *time = timespec_of(origin + (now - origin) / SLOWDOWN);
    return 0;
}

int timerfd_create(clockid_t clock, int flags) {
    int timer = ORIGINAL(timerfd_create)(clock, flags);
    if (timer >= DESCRIPTOR_COUNT) abort();
    if (timer >= 0) timer_clocks[timer] = clock;
    return timer;
}

// The real time at which a slow clock shows `time`. Times more than a year away are left alone to avoid an overflow.
static struct timespec stretched(struct timespec time, int64_t origin) {
    if (time.tv_sec - origin / 1000000000 > 365 * 86400 || nanoseconds(time) <= origin) return time;
    return timespec_of(origin + (nanoseconds(time) - origin) * SLOWDOWN);
}

int timerfd_settime(int timer, int flags, const struct itimerspec *setting, struct itimerspec *previous) {
    struct itimerspec real = *setting;
    int64_t origin = timer >= 0 && timer < DESCRIPTOR_COUNT ? origin_of(timer_clocks[timer]) : 0;
    if (origin) {
        real.it_value = stretched(real.it_value, flags & TFD_TIMER_ABSTIME ? origin : 0);
        real.it_interval = stretched(real.it_interval, 0);
    }
    return ORIGINAL(timerfd_settime)(timer, flags, &real, previous);
}

// libdispatch converts its timeouts to the real-time clock, including the one after which an idle thread exits.
int sem_timedwait(sem_t *semaphore, const struct timespec *deadline) {
    struct timespec real = *deadline, now;
    if (origin_of(CLOCK_MONOTONIC) && clock_gettime(CLOCK_REALTIME, &now) == 0) real = stretched(real, nanoseconds(now));
    return ORIGINAL(sem_timedwait)(semaphore, &real);
}

// Thread.sleep calls it until the slow clock shows the end, which would otherwise take thousands of calls.
int nanosleep(const struct timespec *duration, struct timespec *remaining) {
    struct timespec real = origin_of(CLOCK_MONOTONIC) ? stretched(*duration, 0) : *duration;
    return ORIGINAL(nanosleep)(&real, remaining);
}

// Valgrind 3.19 modifies the mask of sigsuspend in place, and crashes on libdispatch's mask, which is read-only.
int sigsuspend(const sigset_t *mask) {
    sigset_t copy = *mask;
    return ORIGINAL(sigsuspend)(&copy);
}
