package import Pieces

/// The identifier of a state piece, which is the unit of incremental checkpointing.
///
/// A piece is written once and is referenced by every later checkpoint that includes it.
package struct PieceID: Hashable, Sendable, Comparable {
    /// The checkpoint for which the piece was written.
    package let checkpoint: Int64

    /// The index among the pieces that the subtask wrote for that checkpoint.
    package let index: Int

    package init(checkpoint: Int64, index: Int) {
        self.checkpoint = checkpoint
        self.index = index
    }

    package static func < (left: PieceID, right: PieceID) -> Bool {
        (left.checkpoint, left.index) < (right.checkpoint, right.index)
    }
}

/// State that is immutable until its checkpoint completes or is aborted, so that any thread can encode it in the
/// meantime.
package protocol FrozenState: Sendable {
    /// Encodes the state in chunks that can be restored independently.
    ///
    /// - Throws: Any error from `write`, or a ``SpillError`` if spilled state cannot be read.
    func encode(_ write: ([UInt8]) throws -> Void) throws
}

/// State that has already been encoded, in chunks that can be restored independently.
package struct EncodedState: FrozenState {
    package let chunks: [[UInt8]]

    package init(_ chunks: [[UInt8]]) {
        self.chunks = chunks
    }

    package func encode(_ write: ([UInt8]) throws -> Void) throws {
        for chunk in self.chunks { try write(chunk) }
    }
}

/// A named part of a stage's state, which is the unit of incremental checkpointing.
///
/// The stage chooses the name. Pieces with the same name are restored in order, and each contains the data added since
/// the previous piece.
package struct StatePiece: Sendable {
    /// The name of a piece that is stored for a later checkpoint, and must not be restored from this one.
    ///
    /// The manifest lists its blob, but not the piece itself.
    package static let pendingName = PieceChain.pendingName

    /// Estimates the distinct keys of some pieces with the same name.
    ///
    /// Pieces often repeat keys, but those of a sweep are disjoint, and a sweep starts at about twice the keys.
    package static func distinctKeyCount(of counts: [Int]) -> Int { max(counts.max() ?? 0, counts.reduce(0, &+) / 2) }

    package let name: String
    package let id: PieceID
    package let keyCount: Int

    /// The data to write, or nil if completed checkpoints already contain it.
    package let content: (any FrozenState)?
    /// The stored pieces whose chunks are copied into this piece, before any content.
    ///
    /// They are the newest pieces with this name, and the checkpoint no longer lists them.
    package let absorbed: [PieceID]

    /// The stored piece of another job that has the same content, whose blob is linked if it is on the same disk.
    package var origin: PieceOrigin?

    /// Whether the piece must be written.
    package var isNew: Bool { self.content != nil || !self.absorbed.isEmpty }

    package init(name: String, id: PieceID, keyCount: Int, content: (any FrozenState)?, absorbed: [PieceID] = []) {
        self.name = name
        self.id = id
        self.keyCount = keyCount
        self.content = content
        self.absorbed = absorbed
    }
}

/// The state that a stage captures at a checkpoint barrier.
///
/// The receiver must release it by calling `settle`, whether or not it was stored, before the stage takes the next
/// snapshot.
package struct StageSnapshot: Sendable {
    /// The pieces, in restore order.
    package let pieces: [StatePiece]
    package let keyCount: Int
    package let watermark: Int64

    /// The empty snapshot of a stage that has finished.
    package static let nothing = StageSnapshot(pieces: [], keyCount: 0, watermark: WatermarkTracker.none)

    package init(pieces: [StatePiece], keyCount: Int, watermark: Int64) {
        self.pieces = pieces
        self.keyCount = keyCount
        self.watermark = watermark
    }
}
