/// The incremental checkpoint chain of a state store: one full snapshot followed by deltas.
struct KeyedPieces {
    private struct Piece {
        var id: PieceID
        let keyCount: Int
        let isWhole: Bool

        /// The data to write, or nil if a completed checkpoint already contains it.
        var content: (any FrozenState)?
    }

    /// The name under which every piece in the chain is stored in a checkpoint.
    static let name = "keys"

    /// The pieces, in restore order.
    private var pieces: [Piece] = []

    /// The maximum length of the chain before a new full snapshot is written.
    private static let chainLimit = 16

    /// Returns the state pieces that make up the given checkpoint, numbering new pieces from `firstIndex`.
    mutating func freeze<Store: KeyedStateStore & ~Copyable>(
        _ store: inout Store,
        _ checkpoint: Int64,
        firstIndex: Int
    ) throws(SpillError) -> [StatePiece] {
        let next = PieceID(checkpoint: checkpoint, index: firstIndex)
        if let changes = try self.takesChanges(of: store) ? store.freezeChanges() : nil {
            if changes.keyCount > 0 {
                self.pieces.append(
                    Piece(id: next, keyCount: changes.keyCount, isWhole: false, content: changes.content)
                )
            }
        } else {
            let keyCount = store.keyCount
            self.pieces = [Piece(id: next, keyCount: keyCount, isWhole: true, content: try store.freeze())]
        }
        var index = firstIndex
        for position in self.pieces.indices where self.pieces[position].content != nil {
            // Rewrite any pieces that belong to an earlier checkpoint that never completed.
            self.pieces[position].id = PieceID(checkpoint: checkpoint, index: index)
            index += 1
        }
        return self.pieces.map {
            StatePiece(name: Self.name, id: $0.id, keyCount: $0.keyCount, content: $0.content)
        }
    }

    /// Returns whether another delta can be appended to the chain.
    ///
    /// The chain must be shorter than the limit and contain at most twice as many keys as the store.
    private func takesChanges<Store: KeyedStateStore & ~Copyable>(of store: borrowing Store) -> Bool {
        guard !self.pieces.isEmpty, self.pieces.count < Self.chainLimit else { return false }
        return self.pieces.reduce(0) { $0 + $1.keyCount } <= 2 * store.keyCount
    }

    mutating func settle(_ checkpoint: Int64, isStored: Bool) {
        guard let last = self.pieces.last, last.content != nil, last.id.checkpoint == checkpoint else { return }
        if isStored {
            for position in self.pieces.indices { self.pieces[position].content = nil }
        } else if self.pieces.contains(where: { $0.isWhole && $0.content != nil }) {
            // Discard the unwritten full snapshot, which would otherwise duplicate all data until the next checkpoint.
            self.pieces = []
        }
    }

    /// Records that the given state piece and all earlier pieces have been restored.
    mutating func noteStored<Store: KeyedStateStore & ~Copyable>(
        _ id: PieceID,
        keyCount: Int,
        in store: inout Store
    ) throws(SpillError) {
        try store.noteChanges()
        self.pieces.append(Piece(id: id, keyCount: keyCount, isWhole: self.pieces.isEmpty, content: nil))
    }

    /// Discards the chain, so that the next checkpoint writes a full snapshot.
    mutating func forget() { self.pieces = [] }
}
