package import Pieces

/// State that is immutable until its checkpoint has completed or been aborted, so that any thread can encode it in the
/// meantime.
package protocol FrozenRowState: Sendable {
    /// Encodes the state in chunks, which must be restored in the same order.
    ///
    /// - Throws: Any error from `write`, or a ``RowStateError`` if spilled state cannot be read.
    func encode(_ write: ([UInt8]) throws -> Void) throws
}

/// A named part of an operator's state, which is written once and referenced by later checkpoints.
package struct RowStatePiece: Sendable {
    package let name: String
    /// The checkpoint for which the piece was written.
    package let checkpoint: Int64
    /// The index among the pieces that the subtask wrote for that checkpoint.
    package let index: Int
    /// The number of keys, which is an estimate for an incremental piece.
    package let keyCount: Int
    /// The data to write, or nil if a completed checkpoint already contains it.
    package let content: (any FrozenRowState)?
    /// The stored pieces whose chunks precede the content in this piece.
    package let absorbed: [PieceChain.Link]
    /// The stored piece of another job that has the same content, if there is one.
    package var origin: PieceOrigin?

    package init(
        name: String,
        checkpoint: Int64,
        index: Int,
        keyCount: Int,
        content: (any FrozenRowState)?,
        absorbed: [PieceChain.Link] = []
    ) {
        self.name = name
        self.checkpoint = checkpoint
        self.index = index
        self.keyCount = keyCount
        self.content = content
        self.absorbed = absorbed
    }

    package init(
        name: String,
        _ link: PieceChain.Link,
        content: (any FrozenRowState)? = nil,
        absorbed: [PieceChain.Link] = []
    ) {
        self.init(
            name: name,
            checkpoint: link.checkpoint,
            index: link.index,
            keyCount: link.keyCount,
            content: content,
            absorbed: absorbed
        )
    }
}
