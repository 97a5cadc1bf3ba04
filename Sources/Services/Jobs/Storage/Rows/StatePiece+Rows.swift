package import Engine
internal import Pieces
package import RowState

extension StatePiece {
    /// Creates a checkpoint piece from a piece of a `RowStateStore`.
    package init(_ piece: RowStatePiece) {
        self.init(
            name: piece.name,
            id: PieceID(checkpoint: piece.checkpoint, index: piece.index),
            keyCount: piece.keyCount,
            content: piece.content.map { FrozenRows(content: $0) },
            absorbed: piece.absorbed.map { PieceID(checkpoint: $0.checkpoint, index: $0.index) }
        )
        self.origin = piece.origin
    }
}

extension RowStatePiece {
    /// Creates a reference to a piece that is stored in a completed checkpoint.
    package init(_ stored: StatePiece) {
        self.init(
            name: stored.name,
            checkpoint: stored.id.checkpoint,
            index: stored.id.index,
            keyCount: stored.keyCount,
            content: nil
        )
    }
}

/// An adapter that writes a snapshot of an operator's rows to a checkpoint.
private struct FrozenRows: FrozenState {
    let content: any FrozenRowState

    func encode(_ write: ([UInt8]) throws -> Void) throws { try self.content.encode(write) }
}
