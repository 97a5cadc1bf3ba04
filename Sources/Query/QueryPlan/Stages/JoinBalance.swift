/// The assignment of the partitions of a join to its subtasks, by their sizes.
///
/// A channel is the number of a partition plus its shard times the number of partitions. An oversized partition is split
/// by the shards of one side, and each part gets all rows of the other side.
package struct JoinBalance: Hashable, Sendable {
    /// The channels that one subtask reads from each side.
    package struct Share: Hashable, Sendable {
        package var probe: [Int] = []
        package var build: [Int] = []

        package init() {}
    }

    private struct Piece {
        var share = Share()
        var rowCount = 0
    }

    package var shares: [Share]

    /// The load of the busiest subtask, relative to the mean, up to which the fixed assignment is kept.
    private static let imbalanceLimit = 1.2

    /// The number of rows below which the assignment does not matter.
    private static let rowMinimum = 10_000

    package init(shares: [Share]) { self.shares = shares }

    /// Balances a join, given the number of rows in each channel of its sides.
    package init(_ kind: JoinStep.Kind, probe: [Int], build: [Int], partitionCount: Int, subtaskCount: Int) {
        let whole = Self.partitions(probe: probe, build: build, count: partitionCount)
        var fixed = Array(repeating: Piece(), count: subtaskCount)
        for (partition, piece) in whole.enumerated() { Self.add(piece, to: &fixed[partition % subtaskCount]) }
        let total = whole.reduce(0) { $0 + $1.rowCount }
        let busiest = fixed.map(\.rowCount).max() ?? 0
        if total >= Self.rowMinimum, Double(busiest * subtaskCount) > Self.imbalanceLimit * Double(total) {
            let limit = max(total / subtaskCount / 2, 1)
            let pieces = whole.flatMap { Self.split($0, kind, probe: probe, build: build, limit: limit) }
            fixed = Self.pack(pieces, into: subtaskCount)
        }
        // Two parts of a partition may have been given to the same subtask.
        self.shares = fixed.map { piece in
            var share = Share()
            (share.probe, share.build) = (Set(piece.share.probe).sorted(), Set(piece.share.build).sorted())
            return share
        }
    }

    /// Chooses the channels of a sample: a partition of ordinary size, or else a part of the largest one.
    package init(sampling kind: JoinStep.Kind, probe: [Int], build: [Int], partitionCount: Int) {
        let whole = Self.partitions(probe: probe, build: build, count: partitionCount)
        let mean = whole.reduce(0) { $0 + $1.rowCount } / partitionCount
        let ordinary = whole.first { (mean / 8...2 * mean).contains($0.rowCount) }
        let parts = whole.flatMap { Self.split($0, kind, probe: probe, build: build, limit: max(mean, 1)) }
        self.shares = [(ordinary ?? parts.max { $0.rowCount < $1.rowCount })?.share ?? Share()]
    }

    private static func partitions(probe: [Int], build: [Int], count: Int) -> [Piece] {
        (0..<count).map { partition in
            var piece = Piece()
            piece.share.probe = Array(stride(from: partition, to: probe.count, by: count))
            piece.share.build = Array(stride(from: partition, to: build.count, by: count))
            piece.rowCount = Self.sum(probe, piece.share.probe) + Self.sum(build, piece.share.build)
            return piece
        }
    }

    private static func sum(_ rowCounts: [Int], _ channels: [Int]) -> Int { channels.reduce(0) { $0 + rowCounts[$1] } }

    private static func add(_ piece: Piece, to other: inout Piece) {
        other.share.probe += piece.share.probe
        other.share.build += piece.share.build
        other.rowCount += piece.rowCount
    }

    /// Gives each piece, from the largest to the smallest, to the bin that has the fewest rows.
    private static func pack(_ pieces: [Piece], into count: Int) -> [Piece] {
        var bins = Array(repeating: Piece(), count: count)
        for index in pieces.indices.sorted(by: { (pieces[$1].rowCount, $0) < (pieces[$0].rowCount, $1) }) {
            let lightest = bins.indices.min { bins[$0].rowCount < bins[$1].rowCount } ?? 0
            Self.add(pieces[index], to: &bins[lightest])
        }
        return bins
    }

    private static func split(_ piece: Piece, _ kind: JoinStep.Kind, probe: [Int], build: [Int], limit: Int) -> [Piece]
    {
        let (probeRows, buildRows) = (Self.sum(probe, piece.share.probe), Self.sum(build, piece.share.build))
        let splitsProbe = probeRows >= buildRows
        let (rows, repeated) = splitsProbe ? (probeRows, buildRows) : (buildRows, probeRows)
        guard repeated == 0 || (splitsProbe ? kind.canRepeatBuildRows : kind.canRepeatProbeRows) else { return [piece] }
        // A part that is smaller than the side that it repeats would add more work than it moves.
        let count = min((piece.rowCount + limit - 1) / limit, rows / max(repeated, 1))
        guard count > 1 else { return [piece] }
        let shards = (splitsProbe ? piece.share.probe : piece.share.build).map { channel in
            var shard = Piece(rowCount: splitsProbe ? probe[channel] : build[channel])
            if splitsProbe { shard.share.probe = [channel] } else { shard.share.build = [channel] }
            return shard
        }
        return Self.pack(shards, into: min(count, shards.count)).filter { !($0.share.probe + $0.share.build).isEmpty }
            .map { part in
                var part = part
                if splitsProbe { part.share.build = piece.share.build } else { part.share.probe = piece.share.probe }
                part.rowCount += repeated
                return part
            }
    }
}

extension JoinStep.Kind {
    /// Whether the join outputs a build row only together with a probe row, so that several subtasks may have it.
    fileprivate var canRepeatBuildRows: Bool { ![.buildOuter, .buildSemi, .buildAnti, .full].contains(self) }

    fileprivate var canRepeatProbeRows: Bool { [.inner, .buildOuter, .buildSemi, .buildAnti].contains(self) }
}
