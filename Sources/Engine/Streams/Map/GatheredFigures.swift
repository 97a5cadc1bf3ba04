/// What a reading subtask has aggregated and not sent on: the windows behind it don't know of it yet.
package struct GatheredFigures: Hashable, Sendable {
    /// One in several slices counts several times.
    package var keyCount = 0
    package var bytes = 0

    /// Where the first window ends that holds any of it.
    package var firstEnd: Int64?

    /// Milliseconds by which a record must be behind the end of a window for that to close.
    package var bound: Int64 = 0

    package init(keyCount: Int = 0, bytes: Int = 0) {
        self.keyCount = keyCount
        self.bytes = bytes
    }
}
