internal import CRdkafka
private import Glibc

/// The clock that the timestamps of messages follow.
enum WallTime {
    /// The current time in milliseconds since 1970.
    static var now: Int64 {
        var time = timespec()
        _ = unsafe clock_gettime(CLOCK_REALTIME, &time)
        return Int64(time.tv_sec) * 1_000 + Int64(time.tv_nsec) / 1_000_000
    }
}
