internal import JobPlan

/// The place of a record in the merged order of all splits.
///
/// Its time is the latest event time of its split so far, so that a split keeps its own order even if it is not sorted.
package struct MergePosition: Hashable, Comparable, Sendable {
    package let time: Int64
    /// The rank of the split, which keeps the parts of a file and consecutive files in order if their times are equal.
    package let rank: UInt32

    package static let first = MergePosition(time: .min, rank: 0)
    package static let last = MergePosition(time: .max, rank: Self.rankLimit)
    package static let rankLimit: UInt32 = (1 << 30) - 1
    static let byteCount: Int = 12

    package init(time: Int64, rank: UInt32) { (self.time, self.rank) = (time, rank) }

    /// Creates the last position that a watermark has passed.
    init(passedBy watermark: Int64) {
        self = watermark == WatermarkTracker.none ? .first : MergePosition(time: watermark, rank: Self.rankLimit)
    }

    /// Returns the rank of a split of the source with the given index.
    package static func rank(ofSplit split: Int, part: Int) -> UInt32 {
        UInt32(min(part, 0xFF) << 22 | min(split, (1 << 22) - 1))
    }

    /// The number of the split within its source.
    var split: Int { Int(self.rank & (1 << 22 - 1)) }

    @inline(__always)
    package static func < (left: Self, right: Self) -> Bool {
        left.time < right.time || left.time == right.time && left.rank < right.rank
    }
}

/// What a sender knows about the records that follow on its channel.
package enum StreamNotice: Hashable, Sendable {
    /// No stored record before this position follows. It is ``MergePosition/last`` once the stored input has been read.
    case frontier(MergePosition)

    /// A split has resumed after it was considered idle by default, so that punctual rows may be behind the watermark.
    case resumed
}

extension CompiledStream {
    /// Returns whether the records of an edge carry positions, and its channels frontiers.
    package func sendsPositions(on edge: Int) -> Bool { self.mergedEdges.contains(edge) }

    /// Returns whether the inputs of a stage send frontiers.
    package func receivesPositions(_ stage: Int) -> Bool {
        self.graph.inputs(of: .stage(stage)).contains(where: self.sendsPositions)
    }
}
