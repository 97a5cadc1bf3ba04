internal import Pieces

/// The stored pieces of one layer of a slice.
///
/// A restore adds the states of all pieces together, so a piece cannot replace a part of an older one. A *sweep*
/// therefore builds a second list, a few hash partitions at a time, which replaces the first when it is complete.
/// Both lists are sorted by ID, which is the order of a restore.
struct LayerPieces {
    struct Piece {
        let id: PieceID
        /// The number of keys, which is an estimate if a sweep wrote the piece.
        let keyCount: Int
        /// The memory that the piece's table used, or an estimate for a restored piece.
        let byteCount: Int

        init(id: PieceID, keyCount: Int, byteCount: Int = 0) {
            let keyBytes = min(keyCount, 1 << 40) * LayerPieces.leastKeyBytes
            (self.id, self.keyCount, self.byteCount) = (id, keyCount, max(byteCount, keyBytes))
        }
    }

    /// A piece that replaces the newest pieces of a list.
    struct Concatenation {
        let piece: Piece
        let absorbed: [PieceID]

        /// Returns nil unless several pieces have sizes similar to that of the last one, or to `nextBytes`.
        init?(of pieces: [Piece], nextBytes: Int, liveBytes: Int, id: () -> PieceID) {
            guard let last = pieces.last?.byteCount else { return nil }
            let sizes = pieces.dropLast().map(\.byteCount)
            let count = PieceChain.absorbedCount(of: sizes, by: max(last, nextBytes), liveBytes: liveBytes)
            // The newest piece is copied too, so it must itself be small.
            guard count > 0, PieceChain.absorbedCount(of: [last], by: last, liveBytes: liveBytes) > 0 else {
                return nil
            }
            let absorbed = pieces.suffix(count + 1)
            self.absorbed = absorbed.map(\.id)
            self.piece = Piece(
                id: id(),
                keyCount: absorbed.reduce(0) { $0 + $1.keyCount },
                byteCount: absorbed.reduce(0) { $0 + $1.byteCount }
            )
        }

        /// Replaces the absorbed pieces, if the list contains them.
        func apply(to pieces: inout [Piece]) {
            guard pieces.contains(where: { $0.id == self.absorbed.first }) else { return }
            pieces = (pieces.filter { !self.absorbed.contains($0.id) } + [self.piece]).sorted { $0.id < $1.id }
        }
    }

    static let allPartitions = 0..<SpilledTable.partitionCount
    private static let leastKeyBytes = 24

    /// The maximum ratios of the pieces to their layer; a few large states can reach the one for bytes.
    private static let garbageLimit = (keys: 2.0, bytes: 4.0)

    /// The pieces from which the layer is restored, or none if it has not been checkpointed.
    var listed: [Piece] = []
    /// The pieces of the current sweep, which contain the first `sweptCount` partitions.
    var pending: [Piece] = []
    private(set) var sweptCount = 0

    var isEmpty: Bool { self.listed.isEmpty }

    /// Returns the size of the listed pieces relative to their limit; `bytes` is 0 for a spilled layer.
    func load(keyCount: Int, bytes: Int) -> Double {
        let keys = self.listed.reduce(0) { $0 + Double($1.keyCount) } / Double(max(keyCount, 1))
        guard self.listed.count > 1, bytes > 0 else { return keys / Self.garbageLimit.keys }
        let size = self.listed.reduce(0) { $0 + Double($1.byteCount) } / Double(bytes)
        return max(keys / Self.garbageLimit.keys, size / Self.garbageLimit.bytes)
    }

    /// Adds the piece with the next partitions of a sweep, and ends the sweep if they are the last.
    mutating func sweep(_ piece: Piece, upTo end: Int) {
        self.pending.append(piece)
        self.sweptCount = end
        if end == Self.allPartitions.count { self = LayerPieces(listed: self.pending) }
    }

    func canMerge(_ other: LayerPieces) -> Bool { self.isEmpty == other.isEmpty && self.sweptCount == other.sweptCount }

    mutating func merge(_ other: LayerPieces) {
        self.listed = (self.listed + other.listed).sorted { $0.id < $1.id }
        self.pending = (self.pending + other.pending).sorted { $0.id < $1.id }
    }
}
