/// A clock that never goes backwards, for measurements and deadlines.
package protocol MonotonicClock: Sendable {
    /// The time elapsed since an arbitrary fixed point.
    var now: Duration { get }
}

/// A wall clock, which may jump forwards or backwards.
package protocol WallClock: Sendable {
    /// Milliseconds since 1970, UTC.
    var millisecondsSince1970: Int64 { get }
}

/// A source of unpredictable numbers for names and seeds.
package protocol Entropy: Sendable {
    func next() -> UInt64
}
