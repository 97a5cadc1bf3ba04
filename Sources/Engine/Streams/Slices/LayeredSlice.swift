internal import Pieces
internal import WireFormat

/// The keyed aggregate states of one time slice, stored in layers from oldest to newest.
///
/// A key's state is obtained by merging its states from all layers. A slice has one layer until it is checkpointed. A
/// checkpoint freezes the existing layers, and later data goes into a new layer, so the next checkpoint needs to write
/// only that layer. When a checkpoint completes, its layers are incrementally merged into one.
///
/// Layers that are evicted from memory are written to disk unchanged; see ``SpilledTable``.
///
/// Tables skip deduplication if their values rarely repeat. Such tables remain separate layers if a ``RollingWindow``
/// consumes them, since the window deduplicates anyway.
///
/// A new slice has no layers and stores its first rows unaggregated; see ``PackedRows``.
struct LayeredSlice: HasStartTime {
    struct Layer {
        enum Content {
            case table(SliceBox)
            case spilled(SpilledTable)
        }

        fileprivate(set) var content: Content

        fileprivate(set) var pieces = LayerPieces()

        /// The checkpoint that is reading the layer, and the pieces that the layer has if it completes.
        fileprivate(set) var writing: (checkpoint: Int64, pieces: LayerPieces)?

        /// Whether the layer is still being restored from a checkpoint, during which its table must not be accessed.
        fileprivate(set) var isRestoring = false

        fileprivate init(_ box: SliceBox) {
            self.content = .table(box)
        }

        /// The layer's table, or nil if it has been spilled to disk.
        var box: SliceBox? {
            if case .table(let box) = self.content { box } else { nil }
        }

        /// The layer's memory use in bytes.
        var bytes: Int { self.box?.table.bytes ?? 0 }

        /// The number of keys in the layer.
        ///
        /// During a restore, this is the key count of the largest state piece, because pieces often share keys.
        var keyCount: Int {
            switch self.content {
            case .table where self.isRestoring: self.pieces.listed.reduce(0) { max($0, $1.keyCount) }
            case .table(let box): box.table.keyCount
            case .spilled(let table): table.keyCount
            }
        }

        /// Whether the layer is a deduplicated in-memory table, so that other layers can be merged into it.
        fileprivate var isComplete: Bool { self.box?.table.isComplete ?? false }

        /// Whether the layer accepts more data.
        fileprivate var isOpen: Bool { self.pieces.isEmpty && self.writing == nil && self.isComplete }

        /// The layer's memory use, now or before it was spilled.
        fileprivate var liveBytes: Int {
            if case .spilled(let table) = self.content { table.memoryBytes } else { self.bytes }
        }

        /// The spilled table, unless a checkpoint is reading it.
        fileprivate var idleTable: SpilledTable? {
            if case .spilled(let table) = self.content, self.writing == nil { table } else { nil }
        }

        fileprivate var load: Double { self.pieces.load(keyCount: self.keyCount, bytes: self.bytes) }
    }

    typealias StoredPiece = LayerPieces.Piece

    let start: Int64
    private(set) var layers: [Layer]

    /// The slice's raw rows, which are stored here until the slice has a layer.
    private(set) var packed = PackedRows()

    /// Whether the slice's ``SliceMetrics`` may have changed since they were last added to the total.
    var isChanged = false

    /// The layer that is being merged into its predecessor, and the progress of the merge.
    ///
    /// The states of keys that have already been merged are zeroed in the source layer.
    private var moving: (source: Int, cursor: TableCursor)?
    /// The concatenations of the checkpoint in progress.
    private var concatenations: [LayerPieces.Concatenation] = []
    /// The fraction of a partition that is due to be swept, after the last stored checkpoint and the one in progress.
    private var sweepRemainder = (stored: 0.0, open: 0.0)
    /// The number of checkpoints that have frozen the slice since the last one that was stored.
    private var attemptCount = 0
    /// The number of spilled rows after they were last examined for repeated keys.
    private var examinedKeyCount = 0

    /// The maximum number of layers.
    ///
    /// Once it is reached, new tables are always merged into an existing layer.
    private static let layerLimit = 16

    /// The size from which a layer is swept instead of being rewritten in one checkpoint.
    private static let sweptBytesLeast = 1 << 20
    /// The ratio of the swept state to the changes of a checkpoint.
    private static let sweepRatio = 4.0
    /// The load at which a large layer is rewritten too, because restarts have kept its sweeps from ending.
    private static let sweptLoadLimit = 2.0

    init(start: Int64, _ box: SliceBox) {
        self.start = start
        self.layers = [Layer(box)]
    }

    /// Creates a slice from its first rows.
    init(start: Int64, packing rows: PackedRows) {
        self.start = start
        self.layers = []
        self.packed = rows
    }

    var isPacked: Bool { self.layers.isEmpty }

    /// Appends the rows without building a table, or returns false if the slice is too large for that.
    mutating func pack(_ batch: RecordBatch) -> Bool { self.isPacked && self.packed.append(batch) }

    mutating func pack(_ table: borrowing SliceTable) -> Bool { self.isPacked && self.packed.append(table) }

    /// Moves the packed rows into a table, if the slice does not have one yet.
    mutating func unpack(_ make: () -> SliceBox, arena: inout Arena) throws(ValueDecodingError) {
        guard self.isPacked else { return }
        let box = make()
        try self.packed.merge(into: box, arena: &arena)
        self.packed = PackedRows()
        self.layers = [Layer(box)]
    }

    /// Creates a slice whose oldest layer will be restored from the given pieces of a completed checkpoint.
    init(start: Int64, restoring pieces: [StoredPiece], into box: SliceBox) {
        self.init(start: start, box)
        self.layers[0].pieces.listed = pieces
        self.layers[0].isRestoring = true
    }

    /// The table that receives restored data, or nil if the restore is complete.
    var restoringBox: SliceBox? { self.layers.first(where: \.isRestoring)?.box }

    /// Returns the table that is being restored, for modification.
    mutating func openRestoring() -> SliceBox? { self.restoringBox }

    /// Records that the given state piece has been fully restored, if it belongs to this slice.
    ///
    /// If `box` is not nil, the data restored so far becomes an ordinary layer, and the remaining pieces go into a new
    /// layer after it.
    mutating func endRestoring(_ piece: PieceID, continuingIn box: SliceBox?) {
        guard let index = self.layers.firstIndex(where: \.isRestoring),
            let place = self.layers[index].pieces.listed.firstIndex(where: { $0.id == piece })
        else { return }
        let rest = self.layers[index].pieces.listed[(place + 1)...]
        guard !rest.isEmpty else { return self.layers[index].isRestoring = false }
        guard let box else { return }
        var next = Layer(box)
        next.pieces.listed = Array(rest)
        next.isRestoring = true
        self.layers[index].pieces.listed.removeLast(rest.count)
        self.layers[index].isRestoring = false
        self.layers.insert(next, at: index + 1)
    }

    /// Finishes the restore after the state pieces of all slices have been read.
    ///
    /// If `keepsPieces` is false, the next checkpoint rewrites their data.
    mutating func endRestoring(keepingPieces keepsPieces: Bool) {
        for index in self.layers.indices {
            self.layers[index].isRestoring = false
            if !keepsPieces { self.layers[index].pieces = LayerPieces() }
        }
    }

    /// Returns the slice's size metrics.
    ///
    /// Tables smaller than `least` bytes do not count as spillable, because a spilled table also uses some memory.
    func metrics(spillingFrom least: Int) -> SliceMetrics {
        var metrics = SliceMetrics()
        metrics.bytes = Self.ownBytes + self.packed.bytes
        metrics.keyCount = self.packed.rowCount
        for layer in self.layers {
            let bytes = layer.bytes
            metrics.bytes += bytes
            metrics.keyCount += layer.keyCount
            // A layer cannot be spilled while a checkpoint is being written from it or restored into it.
            if layer.writing == nil, !layer.isRestoring, bytes >= least { metrics.bytesToSpill += bytes }
            if case .spilled(let table) = layer.content { metrics.storedBytes += table.storedBytes }
        }
        metrics.growthBytes = self.layers.last?.box?.table.growthBytes ?? 0
        return metrics
    }

    /// The fixed memory overhead of a slice.
    private static let ownBytes = 96

    // MARK: Reading and writing

    /// The slice's only table, or nil if it has none, has several, or the table keeps duplicates or is being
    /// checkpointed.
    var onlyBox: SliceBox? {
        guard self.layers.count == 1, self.layers[0].writing == nil, self.layers[0].isComplete else { return nil }
        return self.layers[0].box
    }

    /// Takes ownership of a table as a new layer.
    ///
    /// - Returns: False if the caller should merge the table into an existing layer instead.
    mutating func add(_ box: SliceBox) -> Bool {
        guard !self.isPacked, self.layers.count < Self.layerLimit else { return false }
        if box.table.isComplete, self.layers.last?.isOpen == true { return false }
        self.layers.append(Layer(box))
        return true
    }

    /// Returns the layer that accepts new data, creating it if necessary.
    mutating func open(_ make: () -> SliceBox) -> SliceBox {
        if self.moving?.source == self.layers.count - 1 { _ = self.merge(limit: .max) }
        if let last = self.layers.last, last.isOpen, let box = last.box { return box }
        let box = make()
        self.layers.append(Layer(box))
        return box
    }

    /// Returns the slice's data as tables for a ``RollingWindow``.
    ///
    /// The same key or value may appear in several tables.
    ///
    /// No part of the slice may be on disk.
    mutating func tables(_ make: () -> SliceBox) -> [SliceBox] {
        if self.layers.allSatisfy(\.isComplete) { return [self.settled(make)] }
        if self.moving != nil { _ = self.merge(limit: .max) }
        return self.layers.compactMap(\.box)
    }

    /// Merges all layers and returns the resulting table.
    ///
    /// No part of the slice may be on disk.
    ///
    /// If the oldest layer is being checkpointed, it is copied. Otherwise the other layers are merged into it, and it
    /// is rewritten if another checkpoint occurs before the slice expires.
    mutating func settled(_ make: () -> SliceBox) -> SliceBox {
        while self.merge(limit: .max) {}
        let oldest = self.layers[0]
        if self.layers.count == 1, oldest.isComplete, let box = oldest.box { return box }
        let lent = oldest.writing == nil && oldest.isComplete ? oldest.box : nil
        let box = lent ?? make()
        for other in lent == nil ? self.layers[...] : self.layers.dropFirst() {
            guard let table = other.box else { preconditionFailure("a spilled slice cannot be merged in memory") }
            box.table.merge(table.table)
        }
        self.layers = [Layer(box)]
        return box
    }

    /// Merges up to `limit` keys from one layer into the preceding layer.
    ///
    /// - Returns: False if no two adjacent layers can be merged.
    mutating func merge(limit: Int) -> Bool {
        guard let move = self.moving ?? self.nextMove else { return false }
        let source = move.source
        var cursor = move.cursor
        guard let from = self.layers[source].box, let into = self.layers[source - 1].box else { return false }
        for _ in 0..<limit {
            guard let row = from.table.next(&cursor) else {
                self.layers[source - 1].pieces.merge(self.layers[source].pieces)
                self.layers.remove(at: source)
                self.moving = nil
                return true
            }
            let words = unsafe UnsafeMutablePointer(mutating: row.payload.assumingMemoryBound(to: UInt64.self))
            let states = unsafe into.table.states(of: row.key, longKey: row.longKey)
            unsafe into.table.merge(words, of: from.table, into: states)
            // Clear the source so that each state is in exactly one layer at all times.
            unsafe words.update(repeating: 0, count: from.table.layout.wordCount)
        }
        self.moving = (source, cursor)
        return true
    }

    private var nextMove: (source: Int, cursor: TableCursor)? {
        for source in self.layers.indices.dropFirst() {
            let (left, right) = (self.layers[source - 1], self.layers[source])
            guard left.writing == nil, right.writing == nil, left.isComplete, right.isComplete else { continue }
            guard !left.isRestoring, !right.isRestoring else { continue }
            if left.pieces.canMerge(right.pieces) { return (source, TableCursor()) }
        }
        return nil
    }

    // MARK: Disk

    var isSpilled: Bool { self.layers.contains { $0.box == nil } }

    /// Spills layers to disk: either all of them, or only those whose memory would be freed.
    ///
    /// - Returns: The spilled tables.
    mutating func spill(to store: any SpillStore, all: Bool) throws(SpillError) -> [SpilledTable] {
        var tables: [SpilledTable] = []
        if self.moving != nil { _ = self.merge(limit: .max) }
        for index in self.layers.indices where all || self.layers[index].writing == nil {
            if self.layers[index].isRestoring { continue }
            guard let box = self.layers[index].box, box.table.keyCount > 0 else { continue }
            let table = try SpilledTable(box.table, to: store)
            self.layers[index].content = .spilled(table)
            tables.append(table)
        }
        return tables
    }

    /// Replaces adjacent spilled layers with the table that `merge` returns, if they have grown by a quarter.
    mutating func mergeSpilled(_ merge: ([SpilledTable]) throws(EngineError) -> SpilledTable?) throws(EngineError) {
        func keyCount(_ layers: [Layer]) -> Int { layers.reduce(0) { $0 + ($1.idleTable?.keyCount ?? 0) } }
        guard self.moving == nil, keyCount(self.layers) >= self.examinedKeyCount / 4 * 5 else { return }
        var start = 0
        while start < self.layers.count {
            defer { start += 1 }
            let first = self.layers[start]
            let group = self.layers[start...].prefix { $0.idleTable != nil && first.pieces.canMerge($0.pieces) }
            guard group.count > 1 else { continue }
            guard let table = try merge(group.compactMap(\.idleTable)) else {
                start = group.endIndex - 1
                continue
            }
            self.layers[start].content = .spilled(table)
            for layer in group.dropFirst() { self.layers[start].pieces.merge(layer.pieces) }
            self.layers.removeSubrange(group.indices.dropFirst())
        }
        self.examinedKeyCount = keyCount(self.layers)
    }

    // MARK: Checkpoints

    /// Adds this slice's key counts to `counts`, grouped by the checkpoint that stores each referenced state piece.
    func countPieces(into counts: inout [Int64: Int]) {
        for layer in self.layers {
            for piece in layer.pieces.listed + layer.pieces.pending {
                counts[piece.id.checkpoint, default: 0] += piece.keyCount
            }
        }
    }

    /// Freezes all layers and returns their state pieces.
    ///
    /// The layers remain unchanged until the checkpoint completes or is aborted. `next` returns the ID for a new piece.
    /// `sparse` has the number of unreferenced keys of each checkpoint that consists mostly of such keys.
    mutating func freeze(sparse: [Int64: Int], next: () -> PieceID) -> [StatePiece] {
        if self.moving != nil { _ = self.merge(limit: .max) }
        self.dropPieces(sparse: sparse)
        // The pieces remain until the rewrite is stored, because the disk may have room only for the changes.
        let rewrites = PieceChain.rewrites(afterAborts: self.attemptCount) && self.restoringBox == nil
        self.attemptCount += 1
        self.concatenations = []
        let sweep = rewrites ? (first: 0, end: LayerPieces.allPartitions.count) : self.planSweep()
        // A lazy restore still reads the blobs of the pieces, so they are not concatenated.
        let lastStored = self.restoringBox == nil ? self.layers.lastIndex { !$0.pieces.isEmpty } : nil
        var pieces: [StatePiece] = []
        for index in self.layers.indices where self.layers[index].keyCount > 0 {
            pieces += self.freeze(
                layer: index,
                keeping: rewrites ? LayerPieces() : self.layers[index].pieces,
                sweepingTo: index < sweep.first ? 0 : sweep.end,
                concatenates: index == lastStored,
                next: next
            )
        }
        return pieces.sorted { $0.id < $1.id }
    }

    /// Returns the first layer of the sweep, and the number of partitions that it covers after this checkpoint.
    ///
    /// All later layers are swept together with that layer, so that the states of each key are written in order.
    private mutating func planSweep() -> (first: Int, end: Int) {
        let first = self.layers.firstIndex { $0.pieces.sweptCount > 0 } ?? self.layers.firstIndex { $0.load > 1 }
        guard let first, self.restoringBox == nil else { return (0, 0) }
        let layers = self.layers[first...]
        func changedShare(_ size: (Layer) -> Int) -> Double {
            let changed = layers.reduce(0) { $0 + ($1.pieces.isEmpty ? size($1) : 0) }
            return Double(changed) / Double(max(layers.reduce(-changed) { $0 + size($1) }, 1))
        }
        let share = max(changedShare(\.keyCount), changedShare(\.liveBytes))
        let count = LayerPieces.allPartitions.count
        let due = self.sweepRemainder.stored + Self.sweepRatio * share * Double(count)
        self.sweepRemainder.open = due - due.rounded(.down)
        return (first, min(layers[first].pieces.sweptCount + Int(due), count))
    }

    private mutating func freeze(
        layer index: Int,
        keeping kept: LayerPieces,
        sweepingTo end: Int,
        concatenates: Bool,
        next: () -> PieceID
    ) -> [StatePiece] {
        let (layer, start, all) = (self.layers[index], self.start, LayerPieces.allPartitions)
        let stretch = kept.sweptCount..<end
        var (pieces, contents) = (kept, [PieceID: any FrozenState]())
        func part(of total: Int, in range: Range<Int>) -> Int { (total * range.count + all.count - 1) / all.count }
        func write(_ range: Range<Int>) -> StoredPiece {
            let id = next()
            switch layer.content {
            case .table(let box): contents[id] = FrozenSlice(start: start, box: box, partitions: range)
            case .spilled(let table): contents[id] = FrozenSpilledSlice(start: start, table: table, partitions: range)
            }
            let keyCount = part(of: layer.keyCount, in: range)
            return StoredPiece(id: id, keyCount: keyCount, byteCount: part(of: layer.bytes, in: range))
        }
        func concatenate(_ list: inout [StoredPiece], nextBytes: Int) {
            guard concatenates,
                let found = LayerPieces.Concatenation(of: list, nextBytes: nextBytes, liveBytes: layer.bytes, id: next)
            else { return }
            found.apply(to: &list)
            self.concatenations.append(found)
        }
        if end < all.count {
            if kept.isEmpty { pieces.listed = [write(all)] } else { concatenate(&pieces.listed, nextBytes: 0) }
        }
        // Small pieces are concatenated before a stretch, because they are no longer the newest ones after it.
        concatenate(&pieces.pending, nextBytes: part(of: layer.liveBytes, in: stretch))
        if !stretch.isEmpty { pieces.sweep(write(stretch), upTo: end) }
        if let id = contents.keys.min() { self.layers[index].writing = (id.checkpoint, pieces) }
        let named = pieces.listed.map { ("slice/\(start)", $0) } + pieces.pending.map { (StatePiece.pendingName, $0) }
        return named.map { name, piece in
            let (id, absorbed) = (piece.id, self.concatenations.first { $0.piece.id == piece.id }?.absorbed ?? [])
            return StatePiece(name: name, id: id, keyCount: piece.keyCount, content: contents[id], absorbed: absorbed)
        }
    }

    /// Drops the references to checkpointed pieces for layers that the next checkpoint should rewrite.
    ///
    /// The pieces of all later layers are discarded too, because pieces are restored in the order in which they were
    /// written.
    private mutating func dropPieces(sparse: [Int64: Int]) {
        // Layers up to and including the one that is still being restored are left unchanged.
        let begin = self.layers.firstIndex(where: \.isRestoring).map { $0 + 1 } ?? 0
        let first = self.layers[begin...].firstIndex { layer in
            // A large layer is not worth rewriting to release a small blob.
            let holdsGarbage = layer.pieces.listed.contains {
                sparse[$0.id.checkpoint].map { 4 * $0 >= layer.keyCount } ?? false
            }
            return holdsGarbage || layer.load > (layer.liveBytes < Self.sweptBytesLeast ? 1 : Self.sweptLoadLimit)
        }
        guard let first else { return }
        for index in self.layers.indices.dropFirst(first) { self.layers[index].pieces = LayerPieces() }
    }

    /// Unfreezes the layers after the last checkpoint has completed or been aborted.
    mutating func settle(_ checkpoint: Int64, isStored: Bool) {
        if isStored { (self.attemptCount, self.sweepRemainder.stored) = (0, self.sweepRemainder.open) }
        for index in self.layers.indices {
            guard let writing = self.layers[index].writing, writing.checkpoint <= checkpoint else { continue }
            self.layers[index].writing = nil
            if isStored, writing.checkpoint == checkpoint { self.layers[index].pieces = writing.pieces }
        }
        for concatenation in self.concatenations where isStored && concatenation.piece.id.checkpoint == checkpoint {
            // The layer may have been merged into another in the meantime, or have discarded its pieces.
            for index in self.layers.indices {
                concatenation.apply(to: &self.layers[index].pieces.listed)
                concatenation.apply(to: &self.layers[index].pieces.pending)
            }
        }
        self.concatenations.removeAll { $0.piece.id.checkpoint <= checkpoint }
    }

    /// Records that a restored state piece already exists in a completed checkpoint.
    ///
    /// Data that was spilled during the restore no longer corresponds to the checkpoint's pieces, so the next
    /// checkpoint rewrites it.
    mutating func noteStored(_ piece: StoredPiece) {
        guard !self.isSpilled else { return }
        self.layers[0].pieces.listed.append(piece)
    }
}
