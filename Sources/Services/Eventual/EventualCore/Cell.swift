internal import Engine

/// A write to a key that no later write has superseded.
///
/// A cell is immutable once it has been sent to another node, so its dot (its unique write identifier) identifies its
/// content.
struct Cell: Hashable, Sendable {
    enum Content: Hashable, Sendable {
        /// A value written by a put.
        ///
        /// `stamp` is a hybrid logical clock timestamp, and `expiry` is a time on this node's clock.
        case value([UInt8], stamp: UInt64, expiry: Int64)

        /// The sum of one writer's increments, starting at the write with sequence number `since`.
        case count(total: Int128, since: UInt64)

        /// A counter reset, which records the write ID and total of the counter cell that was visible when the key was
        /// removed.
        case reset(Dot, total: Int128)
    }

    /// The expiry time of a value that has no time to live.
    static let never = Int64.max

    /// An estimate of the memory that a cell needs in addition to its value.
    static let overheadBytes = 96

    let dot: Dot
    var content: Content

    var byteCount: Int {
        if case .value(let bytes, _, _) = self.content { Self.overheadBytes + bytes.count } else { Self.overheadBytes }
    }

    var expiry: Int64 {
        if case .value(_, _, let expiry) = self.content { expiry } else { Self.never }
    }

    var isValue: Bool {
        if case .value = self.content { true } else { false }
    }

    var isCount: Bool {
        if case .count = self.content { true } else { false }
    }

    /// The unique ID of the counter cell that this cell resets, or nil if this cell is not a reset.
    var target: Dot? {
        if case .reset(let dot, _) = self.content { dot } else { nil }
    }
}

/// The cells of one key, sorted by write ID.
extension [Cell] {
    /// Resolves the cells to the key's visible value.
    ///
    /// A counter takes precedence over a concurrently written value. The clock is read only if a cell can expire.
    func value(at now: () -> Int64) -> EventualValue? {
        var winner: (bytes: [UInt8], stamp: UInt64)?
        var (hasCounts, hasResets) = (false, false)
        for index in self.indices {
            switch self[index].content {
            case .value(let bytes, let stamp, let expiry):
                if stamp >= winner?.stamp ?? 0, expiry == Cell.never || expiry > now() { winner = (bytes, stamp) }
            case .count: hasCounts = true
            case .reset: hasResets = true
            }
        }
        if hasCounts, let sum = self.sum(hasResets: hasResets) { return .count(sum) }
        return winner.map { .bytes($0.bytes) }
    }

    /// The key's value as last reported to watchers.
    ///
    /// Watchers see an expiry only when the expired cell is removed.
    var watchedValue: EventualValue? { self.value { .min } }

    private func sum(hasResets: Bool) -> Int128? {
        var sum: Int128?
        for index in self.indices {
            if let part = self.remainder(at: index, hasResets: hasResets) { sum = (sum ?? 0) &+ part }
        }
        return sum
    }

    /// Returns the part of a counter cell's total that has not been reset.
    ///
    /// The result is nil if the cell is not its writer's latest counter cell, or if it has been reset completely.
    func remainder(at index: Int, hasResets: Bool = true) -> Int128? {
        guard case .count(let total, let since) = self[index].content else { return nil }
        let dot = self[index].dot
        // An older cell remains until the delta that supersedes it arrives.
        var later = index + 1
        while later < self.count, self[later].dot.writer == dot.writer {
            if self[later].isCount { return nil }
            later += 1
        }
        guard hasResets else { return total }
        var observed: (sequence: UInt64, total: Int128) = (0, 0)
        for cell in self {
            guard case .reset(let target, let seen) = cell.content, target.writer == dot.writer else { continue }
            if target.sequence >= since, target.sequence > observed.sequence { observed = (target.sequence, seen) }
        }
        return observed.sequence >= dot.sequence ? nil : total &- observed.total
    }

    func latestCount(of writer: UInt64) -> Int? { self.lastIndex { $0.dot.writer == writer && $0.isCount } }
}
