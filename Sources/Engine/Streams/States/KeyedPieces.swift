internal import Pieces

/// A store whose keys are checkpointed incrementally.
package protocol CheckpointedKeys: ~Copyable {
    /// Returns a full snapshot, and starts tracking changes.
    mutating func freeze() throws(SpillError) -> any FrozenState

    /// Returns the changes since the last snapshot.
    ///
    /// - Returns: Nil if changes were not tracked or most keys have changed. The caller must then take a full snapshot.
    mutating func freezeChanges() throws(SpillError) -> FrozenChanges?

    /// Returns the next keys of a sweep, directly after ``freezeChanges()``.
    ///
    /// The stretches from an empty cursor to the end include every key that has not changed in the meantime.
    mutating func freezeStretch(_ byteCount: Int, from cursor: [UInt8]) throws(SpillError) -> FrozenStretch

    /// Starts tracking changes.
    ///
    /// The store's current contents must already be checkpointed.
    mutating func noteChanges() throws(SpillError)

    /// The size of a full snapshot, which is valid directly after a snapshot of any kind.
    var encodedBytes: Int { get }

    /// The number of keys that have a state or a timer.
    var keyCount: Int { get }
}

/// A snapshot of some keys, which replace their entries in earlier pieces.
package struct FrozenChanges {
    let content: any FrozenState
    /// The number of changed or deleted keys.
    ///
    /// A key may be counted more than once.
    let keyCount: Int
    let byteCount: Int
}

/// The keys that one checkpoint writes for a sweep.
package struct FrozenStretch {
    let keys: FrozenChanges
    /// The cursor of the next stretch, or nil at the end.
    let next: [UInt8]?
}

/// The incremental checkpoints of a keyed store, as planned by a `PieceChain`.
struct KeyedPieces {
    /// The name of the pieces in the format of a ``ProcessSnapshot``.
    static let name = "keys"

    private var stored = PieceChain()
    /// The checkpoint in progress, and the chain that replaces `stored` if the checkpoint completes.
    private var open: (checkpoint: Int64, chain: PieceChain)?
    /// The changes that no completed checkpoint contains.
    ///
    /// The chain limits their number, because it plans a full checkpoint after a few aborted ones.
    private var unwritten: [FrozenChanges] = []
    /// The size of the chunks that have been restored.
    var restoredBytes = 0

    /// Returns the state pieces that make up the given checkpoint, of which at most the last is new.
    mutating func freeze<Store: CheckpointedKeys & ~Copyable>(
        _ store: inout Store,
        _ checkpoint: Int64,
        firstIndex: Int,
        name: String = KeyedPieces.name
    ) throws(SpillError) -> [StatePiece] {
        if let open = self.open { self.settle(open.checkpoint, isStored: false) }
        var (plan, keepsPieces) = (PieceChain.Plan.whole, false)
        if !self.stored.links.isEmpty, let changes = try store.freezeChanges() {
            if changes.keyCount > 0 { self.unwritten.append(changes) }
            let changedBytes = self.unwritten.reduce(0) { $0 + $1.byteCount }
            plan = self.stored.plan(changedBytes: changedBytes, liveBytes: store.encodedBytes)
            keepsPieces = self.stored.mayBeDamaged
        }
        var parts = self.unwritten
        var sweep: PieceChain.Sweep?
        switch plan {
        case .nothing:
            self.open = (checkpoint, self.stored)
            return self.stored.links.map { Self.piece(name, $0) }
        case .changes: break
        case .sweep(let cursor, let byteCount):
            let stretch = try store.freezeStretch(byteCount, from: cursor)
            parts.append(stretch.keys)
            sweep = stretch.next.map { .continues(at: $0) } ?? .ended
        case .whole:
            // The snapshot resets the tracked changes, so the stored pieces remain useful only with `unwritten`. They are
            // kept after aborts, because the disk may have room only for the changes.
            if !keepsPieces { (self.stored, self.unwritten) = (PieceChain(), []) }
            let content = try store.freeze()
            parts = [FrozenChanges(content: content, keyCount: store.keyCount, byteCount: store.encodedBytes)]
        }
        var chain = plan == .whole ? PieceChain() : self.stored
        let link = PieceChain.Link(
            checkpoint: checkpoint,
            index: firstIndex,
            keyCount: parts.reduce(0) { $0 + $1.keyCount },
            byteCount: parts.reduce(0) { $0 + $1.byteCount }
        )
        let absorbed = chain.append(link, sweep: sweep, liveBytes: store.encodedBytes)
        self.open = (checkpoint, chain)
        let content = FrozenSequence(parts: parts.map(\.content))
        return chain.links.map {
            $0.checkpoint == checkpoint ? Self.piece(name, $0, content, absorbed) : Self.piece(name, $0)
        }
    }

    private static func piece(
        _ name: String,
        _ link: PieceChain.Link,
        _ content: (any FrozenState)? = nil,
        _ absorbed: [PieceChain.Link] = []
    ) -> StatePiece {
        StatePiece(
            name: name,
            id: PieceID(checkpoint: link.checkpoint, index: link.index),
            keyCount: link.keyCount,
            content: content,
            absorbed: absorbed.map { PieceID(checkpoint: $0.checkpoint, index: $0.index) }
        )
    }

    mutating func settle(_ checkpoint: Int64, isStored: Bool) {
        guard let open = self.open, open.checkpoint == checkpoint else { return }
        self.open = nil
        guard isStored else { return self.stored.noteAborted() }
        (self.stored, self.unwritten) = (open.chain, [])
        self.stored.noteStored()
    }

    /// Records a stored piece that later checkpoints may refer to, after all pieces have been restored.
    mutating func noteStored<Store: CheckpointedKeys & ~Copyable>(
        _ id: PieceID,
        keyCount: Int,
        in store: inout Store
    ) throws(SpillError) {
        if self.stored.links.isEmpty { try store.noteChanges() }
        let link = PieceChain.Link(checkpoint: id.checkpoint, index: id.index, keyCount: keyCount)
        self.stored = PieceChain(restoring: self.stored.links + [link], byteCount: self.restoredBytes)
    }
}

private struct FrozenSequence: FrozenState {
    let parts: [any FrozenState]

    func encode(_ write: ([UInt8]) throws -> Void) throws {
        for part in self.parts { try part.encode(write) }
    }
}

/// A writer that encodes keys into chunks in memory.
struct KeyEncoder: ~Copyable {
    private var writer: ProcessSnapshotWriter
    private var chunks: [[UInt8]] = []
    private var keyCount = 0
    private(set) var byteCount = 0

    init(_ content: ProcessSnapshot.Content) { self.writer = ProcessSnapshotWriter(content) }

    /// Adds a key, and returns the size of its record.
    @discardableResult
    mutating func append(_ key: StateKey, _ state: StoredState?, _ times: [Int64]) -> Int {
        var full: [UInt8]?
        self.writer.append(key, state, times) { full = $0 }
        let byteCount = ProcessSnapshot.byteCount(key, state, timerCount: times.count)
        self.note(full, byteCount)
        return byteCount
    }

    mutating func appendRemoval(of key: StateKey) {
        var full: [UInt8]?
        self.writer.appendRemoval(of: key) { full = $0 }
        self.note(full, ProcessSnapshot.byteCount(key, nil, timerCount: 0))
    }

    private mutating func note(_ full: [UInt8]?, _ byteCount: Int) {
        if let full { self.chunks.append(full) }
        self.keyCount += 1
        self.byteCount += byteCount
    }

    mutating func finish() -> FrozenChanges {
        var chunks = self.chunks
        self.writer.end { chunks.append($0) }
        return FrozenChanges(content: EncodedState(chunks), keyCount: self.keyCount, byteCount: self.byteCount)
    }

    /// Returns the cursor of a sweep that continues at an index.
    static func cursor(_ index: Int) -> [UInt8] { (0..<8).map { UInt8(truncatingIfNeeded: index >> (8 * $0)) } }

    static func index(_ cursor: [UInt8]) -> Int { cursor.prefix(8).reversed().reduce(0) { $0 << 8 | Int($1) } }
}
