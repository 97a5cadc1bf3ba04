internal import Columns
internal import Pieces
internal import QueryExecution
internal import RowState
internal import ViewSnapshots
internal import WireFormat

/// The version of a view that a stage has last read, which is the stage's state unless it copies the rows.
struct ReadVersion {
    static let headingName: String = "input-heading"

    /// The names and types of the input's columns, and the positions of those that the stage reads.
    private(set) var shape: [String] = []
    private(set) var columns: [Int] = []
    private(set) var runs = RunReferences()

    init() {}

    static func shape(of version: ViewVersion) -> [String] { version.fields.flatMap { [$0.name, "\($0.type)"] } }

    mutating func refer(to version: ViewVersion, _ origins: [String: PieceOrigin], columns: [Int]) {
        (self.shape, self.columns) = (Self.shape(of: version), columns)
        self.runs.refer(to: version.rows, pieces: origins)
    }

    mutating func freeze(_ checkpoint: Int64) -> [RowStatePiece] {
        guard let layout = self.runs.snapshot?.layout else { return [] }
        var message = MessageWriter()
        message.write(self.shape) { text, writer in writer.write(text) }
        for numbers in [self.columns, layout.key, layout.storages.map { Int($0.rawValue) }] {
            message.write(numbers) { number, writer in writer.write(UInt32(number)) }
        }
        message.write(self.runs.origins) { run, writer in
            writer.write(run) { origin, writer in
                for text in [origin.directory, origin.file] { writer.write(text) }
                for number in [Int64(origin.index), origin.byteCount, origin.storedByteCount] { writer.write(number) }
            }
        }
        let content = FrozenBytes(bytes: message.bytes)
        let first = RowStatePiece(
            name: Self.headingName,
            checkpoint: checkpoint,
            index: 0,
            keyCount: 0,
            content: content
        )
        return [first] + self.runs.freeze(checkpoint, after: 1).map { RowStatePiece($0, at: checkpoint) }
    }

    mutating func settle(isStored: Bool) { self.runs.settle(isStored: isStored) }

    /// Reads the first piece of a checkpoint; the other pieces need not be decoded if `current` has them.
    init(heading: [UInt8], current: ViewSnapshot?, in space: RunSpace) throws(QueryError) {
        var reader = MessageReader(heading)
        guard let shape = try? reader.readArray({ reader throws(MessageError) in try reader.readText() }),
            let columns = Self.readNumbers(&reader), let key = Self.readNumbers(&reader),
            let codes = Self.readNumbers(&reader), let origins = try? reader.readArray(Self.readRun),
            case let storages = codes.compactMap({ Storage(rawValue: .init(truncatingIfNeeded: $0)) }),
            storages.count == codes.count, columns.allSatisfy(storages.indices.contains),
            !origins.contains(where: { $0.isEmpty || $0.contains(nil) })
        else { throw .damagedStage }
        (self.shape, self.columns) = (shape, columns)
        let layout = try ViewLayout(storages, key: key)
        self.runs = RunReferences(restoring: origins.map { $0.compactMap(\.self) }, layout, current: current, in: space)
    }

    private static func readNumbers(_ reader: inout MessageReader) -> [Int]? {
        try? reader.readArray { reader throws(MessageError) in Int(try reader.read(UInt32.self)) }
    }

    private static func readRun(_ reader: inout MessageReader) throws(MessageError) -> [PieceOrigin?] {
        try reader.readArray { reader throws(MessageError) in
            PieceOrigin(
                directory: try reader.readText(),
                file: try reader.readText(),
                index: Int(try reader.read(Int64.self)),
                byteCount: try reader.read(Int64.self),
                storedByteCount: try reader.read(Int64.self)
            )
        }
    }

    mutating func restore(_ chunk: [UInt8], piece: String) throws(QueryError) {
        try self.runs.restore(chunk, piece: piece)
    }

    mutating func finishRestoring(keeping pieces: [RowStatePiece]) throws(QueryError) {
        try self.runs.finishRestoring(
            keeping: pieces.map {
                ViewPiece(name: $0.name, checkpoint: $0.checkpoint, index: $0.index, rowCount: $0.keyCount)
            }
        )
    }
}
