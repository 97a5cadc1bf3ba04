/// The schedule for renewing the markers that record what has been delivered to each sink.
///
/// Times are in milliseconds on a monotonic clock.
///
/// If nothing is delivered for a long time, external systems discard both the marker and the record of which run owns
/// it. It would then be impossible to determine what was delivered.
package struct MarkerRenewal<Sink: Hashable & Sendable>: Hashable, Sendable {
    /// The maximum time between updates of a marker.
    ///
    /// Brokers retain markers for days.
    package static var interval: Int64 { 6 * 3_600_000 }

    /// The delay after a failed renewal.
    package static var pause: Int64 { 10 * 60_000 }

    /// The time of each sink's next renewal.
    ///
    /// A sink without an entry is due immediately, because the time of its last delivery is unknown.
    private var dueAt: [Sink: Int64] = [:]

    package init() {}

    package func isDue(_ sink: Sink, now: Int64) -> Bool { now >= self.dueAt[sink] ?? now }

    /// Records that the marker has been updated in the external system.
    package mutating func noteMove(of sink: Sink, now: Int64) { self.dueAt[sink] = now + Self.interval }

    package mutating func noteFailure(of sink: Sink, now: Int64) { self.dueAt[sink] = now + Self.pause }
}
