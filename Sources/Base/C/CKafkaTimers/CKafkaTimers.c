#include "CKafkaTimers.h"

#include <errno.h>
#include <pthread.h>
#include <threads.h>
#include <time.h>

enum { MILLISECOND = 1000000, SECOND = 1000000000, LONG_WAIT = 50 * MILLISECOND };

/* The main thread of librdkafka 2.0 rounds its timeouts down to milliseconds, and spins until its next timer is due. A
 * long wait therefore ends a millisecond late, which C11 allows. Short waits stay exact, because they affect latency. */
int cnd_timedwait(cnd_t *restrict condition, mtx_t *restrict mutex, const struct timespec *restrict deadline) {
    struct timespec now, end = *deadline;
    clock_gettime(CLOCK_REALTIME, &now);
    if (difftime(end.tv_sec, now.tv_sec) * SECOND + (double)(end.tv_nsec - now.tv_nsec) >= LONG_WAIT) {
        end.tv_nsec += MILLISECOND;
        end.tv_sec += end.tv_nsec / SECOND;
        end.tv_nsec %= SECOND;
    }
    /* The C11 types of glibc and musl have the layout of the POSIX ones. */
    int error = pthread_cond_timedwait((pthread_cond_t *)condition, (pthread_mutex_t *)mutex, &end);
    return error == 0 ? thrd_success : error == ETIMEDOUT ? thrd_timedout : thrd_error;
}
