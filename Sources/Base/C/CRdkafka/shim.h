#include <librdkafka/rdkafka.h>
#include <librdkafka/rdkafka_mock.h>
#include <sys/prctl.h>

/// Sets by how much the timeouts of this thread and of its new threads may be late, and returns the previous value.
static inline long weir_set_timer_slack(long nanoseconds) {
    long previous = prctl(PR_GET_TIMERSLACK, 0L, 0L, 0L, 0L);
    if (previous > 0) prctl(PR_SET_TIMERSLACK, nanoseconds, 0L, 0L, 0L);
    return previous;
}
