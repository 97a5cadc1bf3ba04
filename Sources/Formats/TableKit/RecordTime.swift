/// The times of FluentAI's records, which are milliseconds and have a fraction only if they have microseconds.
package enum RecordTime {
    /// The number of milliseconds from which a float no longer distinguishes microseconds, in the year 2248.
    package static let exactLimit: Int64 = 1 << 43

    /// Returns the nearest number of microseconds, or nil if the float cannot determine it.
    package static func microseconds(of milliseconds: Double) -> Int64? {
        guard milliseconds.magnitude < Double(Self.exactLimit) else { return nil }
        // Multiplying the whole number would round it a second time.
        let whole = milliseconds.rounded(.down)
        return Int64(whole) * 1_000 + Int64(((milliseconds - whole) * 1_000).rounded())
    }
}
