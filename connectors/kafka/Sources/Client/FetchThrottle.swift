internal import CRdkafka
private import Glibc
internal import Synchronization

/// A backoff for consumers whose broker answers an empty fetch immediately, instead of after `fetch.wait.max.ms`.
///
/// librdkafka repeats such a fetch without a pause, which keeps a core busy. Pausing the partitions would discard
/// fetched records, so the throttle delays the library's thread for that broker.
///
/// Isolation: any thread.
final class FetchThrottle: Sendable {
    /// The consecutive quick responses of one size from a broker, while the reader has received no record.
    private struct Streak {
        var byteCount = 0
        var count = 0
    }

    private static let fetchKey: Int16 = 1
    private static let quickMicroseconds: Int64 = 20_000

    /// The length of a streak from which each response is delayed by two more milliseconds, and the longest delay.
    private static let freeCount = 8
    private static let delayLimitMilliseconds = 100

    private let streaks = Mutex<[Int32: Streak]>([:])

    func noteRecords() { self.streaks.withLock { $0.removeAll(keepingCapacity: true) } }

    /// Returns the delay in milliseconds for a response to a fetch.
    func delay(broker: Int32, byteCount: Int, microseconds: Int64) -> Int {
        self.streaks.withLock { streaks in
            let last = streaks[broker] ?? Streak()
            let count = last.byteCount == byteCount ? last.count + 1 : 0
            streaks[broker] = Streak(byteCount: byteCount, count: count)
            guard microseconds < Self.quickMicroseconds else { return 0 }
            return min(2 * max(count - Self.freeCount, 0), Self.delayLimitMilliseconds)
        }
    }

    /// Returns false if the properties ask for responses that are quicker than the longest delay.
    static func applies(to properties: [(name: String, value: String)]) -> Bool {
        properties.last { $0.name == "fetch.wait.max.ms" }.flatMap { Int($0.value) } ?? .max
            >= self.delayLimitMilliseconds
    }

    /// Adds the throttle of the ``ClientNotices`` at `opaque` to a consumer's configuration.
    static func install(in configuration: OpaquePointer, opaque: UnsafeMutableRawPointer) {
        _ = unsafe rd_kafka_conf_interceptor_add_on_new(
            configuration,
            "weir",
            { handle, _, opaque, _, _ in
                unsafe rd_kafka_interceptor_add_on_response_received(
                    handle,
                    "weir",
                    { _, _, _, broker, key, _, _, size, time, error, opaque in
                        guard key == FetchThrottle.fetchKey, error == RD_KAFKA_RESP_ERR_NO_ERROR,
                            let opaque = unsafe opaque
                        else { return RD_KAFKA_RESP_ERR_NO_ERROR }
                        let notices = unsafe Unmanaged<ClientNotices>.fromOpaque(opaque).takeUnretainedValue()
                        let delay = notices.throttle.delay(broker: broker, byteCount: size, microseconds: time)
                        if delay > 0 { usleep(UInt32(delay) * 1_000) }  // tidy:allow a backoff awaits no event
                        return RD_KAFKA_RESP_ERR_NO_ERROR
                    },
                    opaque
                )
            },
            opaque
        )
    }
}
