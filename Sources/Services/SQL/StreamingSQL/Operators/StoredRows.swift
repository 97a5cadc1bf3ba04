internal import Columns
internal import QueryExecution
internal import RowState
internal import StreamOperators
internal import ViewSnapshots
internal import WireFormat

/// Sorted runs that are the state of a stage other than the last one of a materialized view.
///
/// The names of its pieces have a prefix, so that readers do not take them for the view's rows. The first piece has the
/// storage of each column, and the values that the operator needs besides the rows.
struct StoredRows {
    private static let prefix = "held-"
    private static let headingName = prefix + "heading"

    /// The rows, or nil until their columns are known.
    private var writer: ViewWriter?
    private(set) var space: RunSpace

    init(_ context: StreamContext, spillDirectory: String) {
        self.space = RunSpace(memoryBytes: context.memoryBytes, spillDirectory: spillDirectory)
    }

    /// Returns an empty list with the same layout, which shares the memory of this one unless it has its own limit.
    func emptied(memoryBytes: Int? = nil) throws(QueryError) -> StoredRows {
        var other = self
        if let memoryBytes { other.space = RunSpace(memoryBytes: memoryBytes, disk: self.space.disk) }
        if let layout = self.snapshot?.layout { try other.start(layout) }
        return other
    }

    var snapshot: ViewSnapshot? { self.writer?.snapshot }

    mutating func start(_ layout: ViewLayout) throws(QueryError) {
        let error = QueryError("limit-exceeded", "a stage of the view holds more than 1 TiB of rows")
        self.writer = try ViewWriter(
            layout,
            in: self.space,
            format: .divided,
            limitBytes: ViewSnapshot.byteLimit,
            error: error
        )
    }

    mutating func add(_ changes: ChangeBatch) throws(QueryError) { try self.writer?.add(changes) }
    mutating func commit() throws(QueryError) { try self.writer?.commit() }
    mutating func shrink() throws(QueryError) { try self.writer?.shrink() }

    mutating func freeze(_ checkpoint: Int64, heading: [[UInt8]]) -> [RowStatePiece] {
        guard let storages = self.snapshot?.layout.storages, let pieces = self.writer?.freeze(checkpoint) else {
            return []
        }
        var message = MessageWriter()
        message.write(storages) { storage, writer in writer.write(UInt8(storage.rawValue)) }
        message.write(heading) { value, writer in writer.write(value) }
        let first = RowStatePiece(
            name: Self.headingName,
            checkpoint: checkpoint,
            index: 0,
            keyCount: 0,
            content: FrozenBytes(bytes: message.bytes)
        )
        return [first] + pieces.map { RowStatePiece($0, at: checkpoint, prefix: Self.prefix, offset: 1) }
    }

    mutating func settle(isStored: Bool) { self.writer?.settle(isStored: isStored) }

    /// Reads a chunk of a checkpoint, and returns the operator's own values if they are in it.
    mutating func restore(_ chunk: [UInt8], piece: String) throws(QueryError) -> [[UInt8]]? {
        guard piece == Self.headingName else {
            try self.writer?.restore(chunk, piece: String(piece.dropFirst(Self.prefix.count)))
            return nil
        }
        var reader = MessageReader(chunk)
        guard let codes = try? reader.readArray({ reader throws(MessageError) -> UInt8 in try reader.read() }),
            let heading = try? reader.readArray({ reader throws(MessageError) in try reader.readBytes() }),
            case let storages = codes.compactMap({ Storage(rawValue: .init($0)) }), storages.count == codes.count
        else { throw .damagedStage }
        try self.start(try ViewLayout(storages, key: []))
        return heading
    }

    mutating func finishRestoring(keeping pieces: [RowStatePiece]) throws(QueryError) {
        let kept = pieces.map {
            ViewPiece(
                name: String($0.name.dropFirst(Self.prefix.count)),
                checkpoint: $0.checkpoint,
                index: $0.index - 1,
                rowCount: $0.keyCount
            )
        }
        try self.writer?.finishRestoring(keeping: kept)
    }

    var metrics: OperatorMetrics {
        var metrics = OperatorMetrics()
        (metrics.memoryBytes, metrics.diskBytes) = (self.writer?.memoryBytes ?? 0, Int64(self.writer?.diskBytes ?? 0))
        metrics.keyCount = Int(self.snapshot?.rowCount ?? 0)
        return metrics
    }
}

extension QueryError {
    static let damagedStage = QueryError("damaged-state", "the stored rows of a stage are damaged", cause: .permanent)
}

/// A piece that consists of one chunk.
struct FrozenBytes: FrozenRowState {
    let bytes: [UInt8]

    func encode(_ write: ([UInt8]) throws -> Void) throws { try write(self.bytes) }
}
