internal import Columns

/// A reader of the fields of a replication message, whose numbers are big-endian.
struct MessageCursor {
    static let malformed = PostgresError("the server sent a malformed replication message")

    let bytes: Bytes
    private(set) var offset = 0

    init(_ bytes: Bytes) { self.bytes = bytes }

    @inline(__always) mutating func take(_ count: Int) throws(PostgresError) -> Bytes {
        guard count >= 0, count <= self.bytes.count &- self.offset else { throw Self.malformed }
        self.offset &+= count
        return self.bytes[self.offset &- count..<self.offset]
    }

    @inline(__always) mutating func tag() throws(PostgresError) -> Unicode.Scalar {
        Unicode.Scalar(try self.take(1)[0])
    }

    @inline(__always)
    mutating func read<Number: FixedWidthInteger & BitwiseCopyable>(_ type: Number.Type) throws(PostgresError) -> Number
    {
        Number(bigEndian: try unsafe self.take(MemoryLayout<Number>.size).base.loadUnaligned(as: type))
    }

    mutating func name() throws(PostgresError) -> String {
        let start = self.offset
        while try self.tag() != "\0" {}
        return self.bytes[start..<self.offset - 1].string
    }

    /// Reads a row that must have `width` columns.
    mutating func row(width: Int, into values: inout [LogValue]) throws(PostgresError) {
        guard try Int(self.read(UInt16.self)) == width else { throw Self.malformed }
        if values.count < width { values = Array(repeating: .null, count: width) }
        for column in 0..<width {
            switch try self.tag() {
            case "n": values[column] = .null
            case "u": values[column] = .unchanged
            case "t": values[column] = .text(try self.take(Int(self.read(Int32.self))))
            default: throw Self.malformed
            }
        }
    }
}

/// The value of a column in a replication message.
enum LogValue {
    case null
    /// A large value that an update did not change, and that the server therefore does not send.
    case unchanged
    case text(Bytes)

    func equals(_ other: LogValue) -> Bool {
        switch (self, other) {
        case (.text(let left), .text(let right)): left.equals(right)
        case (.null, .null), (.unchanged, .unchanged): true
        default: false
        }
    }
}

/// A `Relation` message, which describes a table as it was when the following changes were made.
struct LogRelation: Hashable {
    let oid: UInt32

    /// Whether updates and deletions contain the whole old row.
    let hasOldRows: Bool
    private(set) var names: [String] = []
    private(set) var types: [PostgresType.Reference] = []

    /// The positions of the columns of the replica identity.
    private(set) var identity: [Int] = []

    init(from cursor: inout MessageCursor) throws(PostgresError) {
        self.oid = try cursor.read(UInt32.self)
        _ = (try cursor.name(), try cursor.name())
        self.hasOldRows = try cursor.tag() == "f"
        for position in 0..<Int(try cursor.read(UInt16.self)) {
            if try cursor.read(UInt8.self) & 1 == 1 { self.identity.append(position) }
            self.names.append(try cursor.name())
            self.types.append(.init(oid: try cursor.read(UInt32.self), modifier: try cursor.read(Int32.self)))
        }
    }
}

/// The conversions of positions in the write-ahead log, which are written as `16/B374D848`.
enum LogPosition {
    /// The position of a job whose snapshot has not been read.
    static let beforeSnapshot: Int64 = 0

    static func parse(_ text: String) -> Int64? {
        let halves = text.split(separator: "/").compactMap { UInt32($0, radix: 16) }
        return halves.count == 2 ? Int64(halves[0]) << 32 | Int64(halves[1]) : nil
    }

    static func text(_ position: Int64) -> String {
        [position >> 32, position & 0xFFFF_FFFF].map { String($0, radix: 16, uppercase: true) }.joined(separator: "/")
    }
}
