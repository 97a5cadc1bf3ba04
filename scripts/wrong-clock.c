// Shifts the wall clock of a process, to simulate a machine whose clock is not synchronised.
//
// LD_PRELOAD this library, and set WEIR_WRONG_CLOCK to the number of seconds by which the clock is ahead.
#define _GNU_SOURCE
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *time) {
    const char *seconds = getenv("WEIR_WRONG_CLOCK");
    int result = (int)syscall(SYS_clock_gettime, clock, time);
    if (result == 0 && seconds && clock == CLOCK_REALTIME) time->tv_sec += atol(seconds);
    return result;
}
