/* A clock that is wrong: preloaded into a process, it moves the wall clock by QUORATE_SKEW_S seconds, and by what the file
 * QUORATE_SKEW_FILE says (struct error), which may change at any time. The monotonic clock stays. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <time.h>

static int (*real)(clockid_t, struct timespec *);
static int64_t seconds;
static const volatile struct error {
    int64_t ahead_us;
    /* It gains so many hundredths of the true time that has passed since `drifts_since_us`. */
    int64_t drifts_since_us, drift_percent;
} *error;

__attribute__((constructor)) static void begin(void) {
    real = (int (*)(clockid_t, struct timespec *))dlsym(RTLD_NEXT, "clock_gettime");
    const char *skew = getenv("QUORATE_SKEW_S"), *file = getenv("QUORATE_SKEW_FILE");
    seconds = skew == NULL ? 0 : strtol(skew, NULL, 10);
    int opened = file == NULL ? -1 : open(file, O_RDONLY | O_CLOEXEC);
    void *mapped = opened < 0 ? MAP_FAILED : mmap(NULL, sizeof *error, PROT_READ, MAP_SHARED, opened, 0);
    if (file != NULL && mapped == MAP_FAILED) {
        abort();
    }
    error = mapped == MAP_FAILED ? NULL : mapped;
}

static int64_t error_us(const struct timespec *now) {
    int64_t passed_us = now->tv_sec * 1000000 + now->tv_nsec / 1000 - error->drifts_since_us;
    return error->ahead_us + passed_us / 100 * error->drift_percent;
}

int clock_gettime(clockid_t clock, struct timespec *now) {
    if (real == NULL) {
        begin();
    }
    int result = real(clock, now);
    if (result == 0 && clock == CLOCK_REALTIME) {
        int64_t ns = now->tv_nsec + (error == NULL ? 0 : error_us(now)) * 1000;
        now->tv_sec += seconds + ns / 1000000000;
        now->tv_nsec = ns % 1000000000;
        if (now->tv_nsec < 0) {
            now->tv_sec -= 1;
            now->tv_nsec += 1000000000;
        }
    }
    return result;
}
