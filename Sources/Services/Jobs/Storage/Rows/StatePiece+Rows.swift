package import Engine
package import RowState

extension StatePiece {
    /// Converts a piece of a `RowStateStore` for a checkpoint.
    package init(_ piece: RowStatePiece) {
        self.init(
            name: piece.name,
            id: PieceID(checkpoint: piece.checkpoint, index: piece.index),
            keyCount: piece.keyCount,
            content: piece.content.map { FrozenRows(content: $0) }
        )
    }
}

extension RowStatePiece {
    /// Converts a piece that a completed checkpoint contains.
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

/// The frozen rows of an operator as the content of a checkpoint.
private struct FrozenRows: FrozenState {
    let content: any FrozenRowState

    func encode(_ write: ([UInt8]) throws -> Void) throws { try self.content.encode(write) }
}
