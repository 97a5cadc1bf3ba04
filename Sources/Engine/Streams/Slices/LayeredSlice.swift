internal import WireFormat

/// What the keys of a slice have got, in layers, the oldest first: the states of a key are those of all layers merged.
///
/// A slice that no checkpoint was taken of has one layer. A checkpoint freezes the layers that it hands over; what comes then
/// goes into a new one, which therefore is exactly what the next checkpoint has to write. When a checkpoint is complete, the
/// layers that it holds are merged into one, some keys at a time.
///
/// Layers that must leave memory are written to disk as they are: see ``SpilledTable``.
///
/// Tables whose values hardly ever repeat, so that nobody has looked for repeats, stay layers of their own where a rolling
/// window takes them: that tells repeats apart anyway.
///
/// A slice begins without layers, with its first rows as they came: see ``PackedRows``.
struct LayeredSlice: BeginsAtTime {
    struct Layer {
        enum Content {
            case table(SliceBox)
            case spilled(SpilledTable)
        }

        fileprivate(set) var content: Content

        /// What complete checkpoints hold: together exactly this layer; none: nothing of it.
        fileprivate(set) var pieces: [StoredPiece] = []

        /// The piece as which it is being written.
        fileprivate(set) var writing: PieceID?

        /// Whether its pieces are still being read into its table, so that nobody else may look at that.
        fileprivate(set) var isRestoring = false

        fileprivate init(_ box: SliceBox) {
            self.content = .table(box)
        }

        /// Nil where it is on disk.
        var box: SliceBox? {
            if case .table(let box) = self.content { box } else { nil }
        }

        /// Bytes in memory.
        var bytes: Int { self.box?.table.bytes ?? 0 }

        /// While it is being restored: of its largest piece, as others often hold more of the same keys.
        var keyCount: Int {
            switch self.content {
            case .table where self.isRestoring: self.pieces.reduce(0) { max($0, $1.keyCount) }
            case .table(let box): box.table.keyCount
            case .spilled(let table): table.keyCount
            }
        }

        /// Whether it is a table that has no value twice, so that others can be merged into it.
        fileprivate var isComplete: Bool { self.box?.table.isComplete ?? false }

        /// Whether more may go into it.
        fileprivate var isOpen: Bool { self.pieces.isEmpty && self.writing == nil && self.isComplete }
    }

    /// A piece that a complete checkpoint holds, and how many keys are in it.
    struct StoredPiece {
        let id: PieceID
        let keyCount: Int
    }

    let start: Int64
    private(set) var layers: [Layer]

    /// What it has got where it has no layers.
    private(set) var packed = PackedRows()

    /// Whether its figures may be others than when they were last added up: see ``SliceFigures``.
    var isChanged = false

    /// The layer that is being merged into the one before it: the states of keys that were moved are nothing in it.
    private var moving: (source: Int, cursor: TableCursor)?

    /// Layers beyond which tables are merged, whatever is in them.
    private static let layerLimit = 16

    /// Pieces that a layer consists of at most before it is written anew.
    private static let chainLimit = 16

    init(start: Int64, _ box: SliceBox) {
        self.start = start
        self.layers = [Layer(box)]
    }

    /// Begins a slice with the first rows that it gets.
    init(start: Int64, packing rows: PackedRows) {
        self.start = start
        self.layers = []
        self.packed = rows
    }

    var isPacked: Bool { self.layers.isEmpty }

    /// Takes rows as they are, where it has few.
    mutating func pack(_ batch: RecordBatch) -> Bool { self.isPacked && self.packed.append(batch) }

    mutating func pack(_ table: borrowing SliceTable) -> Bool { self.isPacked && self.packed.append(table) }

    /// Puts its first rows into a table, where they aren't in one.
    mutating func unpack(_ make: () -> SliceBox, arena: inout Arena) throws(ValueDecodingError) {
        guard self.isPacked else { return }
        let box = make()
        try self.packed.merge(into: box, arena: &arena)
        self.packed = PackedRows()
        self.layers = [Layer(box)]
    }

    /// Begins a slice whose oldest layer is about to be read from a complete checkpoint, which holds it as these pieces.
    init(start: Int64, restoring pieces: [StoredPiece], into box: SliceBox) {
        self.init(start: start, box)
        self.layers[0].pieces = pieces
        self.layers[0].isRestoring = true
    }

    /// The table that what is restored goes to; nil when everything is there.
    var restoringBox: SliceBox? { self.layers.first(where: \.isRestoring)?.box }

    /// The same, which is about to change.
    mutating func openRestoring() -> SliceBox? { self.restoringBox }

    /// All of a piece was read, if it is one of this slice.
    ///
    /// With `box` what is there becomes a layer like others, and what is still to come one behind it.
    mutating func endRestoring(_ piece: PieceID, continuingIn box: SliceBox?) {
        guard let index = self.layers.firstIndex(where: \.isRestoring),
            let place = self.layers[index].pieces.firstIndex(where: { $0.id == piece })
        else { return }
        let rest = self.layers[index].pieces[(place + 1)...]
        guard !rest.isEmpty else { return self.layers[index].isRestoring = false }
        guard let box else { return }
        var next = Layer(box)
        next.pieces = Array(rest)
        next.isRestoring = true
        self.layers[index].pieces.removeLast(rest.count)
        self.layers[index].isRestoring = false
        self.layers.insert(next, at: index + 1)
    }

    /// All pieces were read, of all slices; those that aren't kept are written anew with the next checkpoint.
    mutating func endRestoring(keepingPieces keepsPieces: Bool) {
        for index in self.layers.indices {
            self.layers[index].isRestoring = false
            if !keepsPieces { self.layers[index].pieces = [] }
        }
    }

    /// What it takes; tables of fewer bytes than `least` don't go to disk, where each takes memory as well.
    func figures(spillingFrom least: Int) -> SliceFigures {
        var figures = SliceFigures()
        figures.bytes = Self.ownBytes + self.packed.bytes
        figures.keyCount = self.packed.rowCount
        for layer in self.layers {
            let bytes = layer.bytes
            figures.bytes += bytes
            figures.keyCount += layer.keyCount
            // No checkpoint is written from them, or read into them.
            if layer.writing == nil, !layer.isRestoring, bytes >= least { figures.bytesToSpill += bytes }
            if case .spilled(let table) = layer.content { figures.storedBytes += table.storedBytes }
        }
        figures.growthBytes = self.layers.last?.box?.table.growthBytes ?? 0
        return figures
    }

    /// Bytes of a slice itself, among others.
    private static let ownBytes = 96

    // MARK: Reading and writing

    /// Its table, where there is one only, which has no value twice, and nobody else reads it.
    var onlyBox: SliceBox? {
        guard self.layers.count == 1, self.layers[0].writing == nil, self.layers[0].isComplete else { return nil }
        return self.layers[0].box
    }

    /// Takes a table, which nobody else changes any more, as a layer.
    ///
    /// - Returns: False where it is better merged.
    mutating func add(_ box: SliceBox) -> Bool {
        guard !self.isPacked, self.layers.count < Self.layerLimit else { return false }
        if box.table.isComplete, self.layers.last?.isOpen == true { return false }
        self.layers.append(Layer(box))
        return true
    }

    /// The layer that more may go into, made where there is none.
    mutating func open(_ make: () -> SliceBox) -> SliceBox {
        if self.moving?.source == self.layers.count - 1 { _ = self.merge(limit: .max) }
        if let last = self.layers.last, last.isOpen, let box = last.box { return box }
        let box = make()
        self.layers.append(Layer(box))
        return box
    }

    /// Everything as tables for a rolling window, which may have keys and values in common; only where nothing of it is on
    /// disk.
    mutating func tables(_ make: () -> SliceBox) -> [SliceBox] {
        if self.layers.allSatisfy(\.isComplete) { return [self.settled(make)] }
        if self.moving != nil { _ = self.merge(limit: .max) }
        return self.layers.compactMap(\.box)
    }

    /// Everything as one table; only where nothing of it is on disk.
    ///
    /// Where the oldest layer is being written it is copied. Otherwise it takes the others, and is written anew if there is
    /// another checkpoint before the slice is over.
    mutating func settled(_ make: () -> SliceBox) -> SliceBox {
        while self.merge(limit: .max) {}
        let oldest = self.layers[0]
        if self.layers.count == 1, oldest.isComplete, let box = oldest.box { return box }
        let lent = oldest.writing == nil && oldest.isComplete ? oldest.box : nil
        let box = lent ?? make()
        for other in lent == nil ? self.layers[...] : self.layers.dropFirst() {
            guard let table = other.box else { preconditionFailure("a slice on disk isn't put together in memory") }
            box.table.merge(table.table)
        }
        self.layers = [Layer(box)]
        return box
    }

    /// Merges some keys of two layers that belong together.
    ///
    /// - Returns: False where no layers do.
    mutating func merge(limit: Int) -> Bool {
        guard let move = self.moving ?? self.nextMove else { return false }
        let source = move.source
        var cursor = move.cursor
        guard let from = self.layers[source].box, let into = self.layers[source - 1].box else { return false }
        for _ in 0..<limit {
            guard let row = from.table.next(&cursor) else {
                self.layers[source - 1].pieces += self.layers[source].pieces
                self.layers.remove(at: source)
                self.moving = nil
                return true
            }
            let words = unsafe UnsafeMutablePointer(mutating: row.payload.assumingMemoryBound(to: UInt64.self))
            let states = unsafe into.table.states(of: row.key, longKey: row.longKey)
            unsafe into.table.merge(words, of: from.table, into: states)
            // It is in one layer at any moment.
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
            if left.pieces.isEmpty == right.pieces.isEmpty { return (source, TableCursor()) }
        }
        return nil
    }

    // MARK: Disk

    var isSpilled: Bool { self.layers.contains { $0.box == nil } }

    /// Moves layers from memory to disk: all, or those only whose memory goes free.
    ///
    /// - Returns: What they are there.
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

    // MARK: Checkpoints

    /// Adds up the keys of the pieces that it still consists of, by checkpoint.
    func countPieces(into counts: inout [Int64: Int]) {
        for layer in self.layers {
            for piece in layer.pieces { counts[piece.id.checkpoint, default: 0] += piece.keyCount }
        }
    }

    /// Hands all layers over, and changes none of them until the checkpoint is settled.
    ///
    /// `next` numbers a new piece. Of the checkpoints in `sparse` most pieces are nobody's any more: what is left of them is
    /// written anew.
    mutating func freeze(sparse: Set<Int64>, next: () -> PieceID) -> [StatePiece] {
        if self.moving != nil { _ = self.merge(limit: .max) }
        self.dropPieces(sparse: sparse)
        var pieces: [StatePiece] = []
        let name = "slice/\(self.start)"
        for index in self.layers.indices where self.layers[index].keyCount > 0 {
            let layer = self.layers[index]
            for piece in layer.pieces {
                pieces.append(StatePiece(name: name, id: piece.id, keyCount: piece.keyCount, content: nil))
            }
            guard layer.pieces.isEmpty else { continue }
            let id = next()
            self.layers[index].writing = id
            let content: any FrozenState =
                switch layer.content {
                case .table(let box): FrozenSlice(start: self.start, box: box)
                case .spilled(let table): FrozenSpilledSlice(start: self.start, table: table)
                }
            pieces.append(StatePiece(name: name, id: id, keyCount: layer.keyCount, content: content))
        }
        return pieces
    }

    /// Forgets that layers are stored where they are better written anew; those behind them then as well, since pieces are
    /// restored in the order in which they were written.
    private mutating func dropPieces(sparse: Set<Int64>) {
        // Those up to the one whose content isn't all there yet stay as they are.
        let begin = self.layers.firstIndex(where: \.isRestoring).map { $0 + 1 } ?? 0
        let first = self.layers[begin...].firstIndex { layer in
            let keyCount = layer.pieces.reduce(0) { $0 + $1.keyCount }
            return layer.pieces.count >= Self.chainLimit || keyCount > 2 * layer.keyCount
                || layer.pieces.contains { sparse.contains($0.id.checkpoint) }
        }
        guard let first else { return }
        for index in self.layers.indices.dropFirst(first) { self.layers[index].pieces = [] }
    }

    /// The checkpoint that was handed over last is complete, or was given up.
    mutating func settle(_ checkpoint: Int64, isStored: Bool) {
        for index in self.layers.indices {
            guard let id = self.layers[index].writing, id.checkpoint <= checkpoint else { continue }
            self.layers[index].writing = nil
            guard isStored, id.checkpoint == checkpoint else { continue }
            self.layers[index].pieces = [StoredPiece(id: id, keyCount: self.layers[index].keyCount)]
        }
    }

    /// Remembers of what was restored that a complete checkpoint holds it.
    ///
    /// What had to be spilled meanwhile isn't cut as the checkpoint's pieces are: the next one writes it anew.
    mutating func noteStored(_ piece: StoredPiece) {
        guard !self.isSpilled else { return }
        self.layers[0].pieces.append(piece)
    }
}

/// A layer of a slice, for whoever writes a checkpoint.
///
/// | bytes    | field of a chunk                                     |
/// | -------- | ---------------------------------------------------- |
/// | u32, u32 | ``magic``, ``version``                               |
/// | i64, u32 | where the slice begins, number of rows               |
/// | –        | rows, as ``SnapshotFormat`` has them                 |
// SAFETY: a slice doesn't change a layer that it has handed over before the checkpoint is settled, which is when nobody
// reads this any more.
struct FrozenSlice: FrozenState, @unchecked Sendable {
    /// `WSLC`, little endian.
    static let magic: UInt32 = 0x434C_5357
    static let version: UInt32 = 1

    let start: Int64
    let box: SliceBox

    func encode(_ write: ([UInt8]) throws -> Void) throws {
        var chunks = SliceChunks(start: self.start)
        var cursor = TableCursor()
        while let row = self.box.table.next(&cursor) {
            try chunks.append(write) { buffer in SnapshotFormat.append(row, of: self.box.table, to: &buffer) }
        }
        try chunks.flush(write)
    }
}

/// Rows of a slice in chunks, each of which is a frame of a blob.
struct SliceChunks: ~Copyable {
    private let start: Int64
    private var buffer = ByteBuffer(capacity: 2 * Self.chunkBytes)
    private var count: UInt32 = 0

    private static let chunkBytes = 960 << 10
    private static let countOffset = 16

    init(start: Int64) {
        self.start = start
    }

    /// Adds the row that `body` appends, and hands a chunk over that is full.
    mutating func append(_ write: ([UInt8]) throws -> Void, _ body: (inout ByteBuffer) -> Void) throws {
        if self.count == 0 { self.begin() }
        body(&self.buffer)
        self.count += 1
        if self.buffer.count >= Self.chunkBytes { try self.flush(write) }
    }

    /// Hands over what is left.
    mutating func flush(_ write: ([UInt8]) throws -> Void) throws {
        guard self.count > 0 else { return }
        self.buffer.replace(at: Self.countOffset, littleEndian: self.count)
        self.count = 0
        try write(self.buffer.bytes.array)
    }

    private mutating func begin() {
        self.buffer.removeAll()
        self.buffer.append(littleEndian: FrozenSlice.magic)
        self.buffer.append(littleEndian: FrozenSlice.version)
        self.buffer.append(littleEndian: self.start)
        self.buffer.append(littleEndian: UInt32(0))
    }
}
