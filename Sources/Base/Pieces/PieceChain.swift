/// The pieces from which a state is restored, and the rules that keep them few and small without a full checkpoint.
///
/// A later piece replaces the entries of earlier ones. A new piece *absorbs* the newest pieces of a similar size, whose
/// chunks are copied in front of its own. A *sweep* reclaims obsolete entries: each checkpoint also writes a stretch of
/// unchanged state, and the pieces before the sweep are dropped when it ends.
/// `docs/decisions/0178-workers-write-their-own-state-and-output.md` gives the reasons for the limits.
package struct PieceChain {
    /// The name of a piece that a sweep stores for a later checkpoint.
    package static let pendingName = "(pending)"

    package struct Link: Hashable, Sendable {
        package let checkpoint: Int64
        package let index: Int
        package var keyCount: Int
        package var byteCount: Int

        package init(checkpoint: Int64, index: Int, keyCount: Int, byteCount: Int = 0) {
            (self.checkpoint, self.index, self.keyCount, self.byteCount) = (checkpoint, index, keyCount, byteCount)
        }
    }

    /// What the next checkpoint writes.
    package enum Plan: Equatable {
        case nothing
        case changes
        /// The changes, and at least this many bytes of the state from a cursor, which is empty at the start.
        case sweep(from: [UInt8], byteCount: Int)
        case whole
    }

    /// The progress of a sweep after a checkpoint's stretch.
    package enum Sweep {
        case continues(at: [UInt8])
        case ended
    }

    /// The ratio of a stretch to the changes of its checkpoint.
    private static var sweepRatio: Int { 3 }
    /// The ratio of stored to live bytes that only a shrinking state or frequent restarts can exceed.
    private static var garbageLimit: Int { 4 }
    /// The period of aborted checkpoints at which a full one is tried, in case a stored piece is damaged.
    private static var abortLimit: Int { 4 }

    package private(set) var links: [Link] = []
    /// The position of the first piece of the current sweep, and the cursor of its next stretch.
    private var sweep: (start: Int, cursor: [UInt8])?
    private var abortCount = 0

    package init() {}

    /// Creates the chain of restored pieces, and divides their total size by their key counts.
    package init(restoring links: [Link], byteCount: Int) {
        let total = links.reduce(0) { $0 + Double($1.keyCount) + 1 }
        self.links = links.map { link in
            var link = link
            link.byteCount = Int((Double(link.keyCount) + 1) / total * Double(byteCount))
            return link
        }
    }

    package func plan(changedBytes: Int, liveBytes: Int) -> Plan {
        guard !self.links.isEmpty else { return .whole }
        let storedBytes = self.links.reduce(changedBytes) { $0 + $1.byteCount }
        if self.mayBeDamaged { return .whole }
        guard changedBytes > 0 else { return .nothing }
        if storedBytes > Self.garbageLimit * liveBytes { return .whole }
        // One stretch would cover all of the state, and a full checkpoint restores faster.
        if (Self.sweepRatio + 1) * changedBytes >= liveBytes { return storedBytes > 2 * liveBytes ? .whole : .changes }
        guard self.sweep != nil || 2 * storedBytes > 3 * liveBytes else { return .changes }
        // A sweep only doubles the writes until the pieces are 1.9 times as large as the state.
        let ratio: Int = 10 * storedBytes < 19 * liveBytes ? 1 : Self.sweepRatio
        return .sweep(from: self.sweep?.cursor ?? [], byteCount: ratio * changedBytes)
    }

    /// Adds the piece of a checkpoint, and returns the pieces that it absorbs.
    package mutating func append(_ link: Link, sweep progress: Sweep? = nil, liveBytes: Int) -> [Link] {
        // A sweep could not drop the older pieces that it had absorbed.
        let start = self.sweep?.start ?? (progress == nil ? 0 : self.links.count)
        let sizes = self.links[start...].map(\.byteCount)
        let count = Self.absorbedCount(of: sizes, by: link.byteCount, liveBytes: liveBytes)
        let absorbed = Array(self.links.suffix(count))
        var link = link
        for other in absorbed {
            link.keyCount += other.keyCount
            link.byteCount += other.byteCount
        }
        self.links.removeLast(count)
        self.links.append(link)
        switch progress {
        case .continues(let cursor): self.sweep = (start, cursor)
        case .ended:
            self.links.removeFirst(start)
            self.sweep = nil
        case nil: break
        }
        return absorbed
    }

    package mutating func noteAborted() { self.abortCount += 1 }

    /// Records a stored checkpoint, even one without changes, so that the chains of one blob are rewritten together.
    package mutating func noteStored() { self.abortCount = 0 }

    package var mayBeDamaged: Bool { Self.rewrites(afterAborts: self.abortCount) }

    package static func rewrites(afterAborts count: Int) -> Bool { (count + 1) % self.abortLimit == 0 }

    /// Returns how many of the newest pieces a new piece absorbs.
    ///
    /// Each remaining piece is at least twice as large as the next, unless copying it would exceed the limit for one
    /// checkpoint, which is 512 KiB or 1/32 of the state.
    package static func absorbedCount(of sizes: [Int], by byteCount: Int, liveBytes: Int) -> Int {
        let limit = max(liveBytes / 32, 512 << 10)
        var (count, copiedBytes) = (0, 0)
        for size in sizes.reversed() {
            guard size <= 2 * (copiedBytes + byteCount), copiedBytes + size <= limit else { break }
            (count, copiedBytes) = (count + 1, copiedBytes + size)
        }
        return count
    }
}
