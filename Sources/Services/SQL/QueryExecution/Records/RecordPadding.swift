internal import Columns
internal import Engine

/// A converter that pads records with nil fields, so that all records have the same fields in the same order.
///
/// A name list is encoded as its length in bytes, followed by the length-prefixed key encoding of each name.
final class RecordPadding {
    /// The maximum number of distinct field names.
    private static let fieldLimit = 10_000

    /// The key encoding of each field name, in column order.
    private let names: [Buffer]
    private var arena = Arena(limitBytes: ValueCodec.encodedBytesLimit)
    private var buffer = ByteBuffer()

    static func appendNames(of map: Value, to buffer: inout ByteBuffer) throws(ValueWalkError) {
        buffer.append(littleEndian: UInt32(0))
        for index in 0..<map.count {
            let start = buffer.count
            buffer.append(littleEndian: UInt32(0))
            try ValueCodec.encodeKey(map.pairs[2 * index], into: &buffer)
            buffer.replace(at: start, littleEndian: UInt32(truncatingIfNeeded: buffer.count - start - 4))
        }
        buffer.replace(at: 0, littleEndian: UInt32(truncatingIfNeeded: buffer.count - 4))
    }

    /// Creates a converter from concatenated lists of names.
    ///
    /// The longest list determines the order of the columns.
    init(names lists: Engine.Bytes) throws(QueryError) {
        let lists = Self.parts(of: lists).map { Self.parts(of: $0).map(\.array) }.sorted { left, right in
            guard left.count == right.count else { return left.count > right.count }
            return left.lexicographicallyPrecedes(right) { $0.lexicographicallyPrecedes($1) }
        }
        var seen: Set<[UInt8]> = []
        self.names = lists.joined().filter { seen.insert($0).inserted }.map { Buffer(copying: $0) }
        guard self.names.count <= Self.fieldLimit else {
            throw QueryError(
                "limit-exceeded",
                "cannot write the records as CSV: they have more than \(Self.fieldLimit) different fields",
                help: "write JSON, or select the fields with (columns …)"
            )
        }
    }

    /// Splits bytes into length-prefixed parts.
    private static func parts(of bytes: Engine.Bytes) -> [Engine.Bytes] {
        var parts: [Engine.Bytes] = []
        var offset = 0
        while offset < bytes.count {
            let end = offset + 4 + ValueDecoding.length(in: bytes, at: offset)
            parts.append(bytes.slice(offset + 4, end))
            offset = end
        }
        return parts
    }

    /// Returns the encoded record, padded to include all fields.
    ///
    /// The result is valid until the next call.
    func padded(_ encoded: Engine.Bytes) throws(EngineError) -> Engine.Bytes {
        self.arena.reset()
        let record = try self.decode(encoded)
        guard record.has(.map) else { return encoded }
        guard let pairs = self.arena.makeElements(2 * self.names.count) else { throw Self.failure("it is too large") }
        for (index, name) in self.names.enumerated() {
            unsafe pairs.start[2 * index] = try self.decode(Engine.Bytes(name.bytes))
            unsafe pairs.start[2 * index + 1] = .nil
        }
        var column = -1
        for index in 0..<record.count {
            self.buffer.removeAll()
            do { try ValueCodec.encodeKey(record.pairs[2 * index], into: &self.buffer) } catch {
                throw Self.failure("\(error)")
            }
            column = try self.column(named: Columns.Bytes(self.buffer.bytes), after: column)
            unsafe pairs.start[2 * column + 1] = record.pairs[2 * index + 1]
        }
        self.buffer.removeAll()
        do { try ValueCodec.encode(Value(.map, of: pairs), into: &self.buffer) } catch {
            throw Self.failure("\(error)")
        }
        return self.buffer.bytes
    }

    /// Returns the column index for a field name, which usually directly follows the previous field's column.
    private func column(named name: Columns.Bytes, after previous: Int) throws(EngineError) -> Int {
        for step in 0..<self.names.count {
            let column = (previous + 1 + step) % self.names.count
            if self.names[column].bytes.equals(name) { return column }
        }
        throw Self.failure("one of its fields has no matching column")
    }

    private func decode(_ bytes: Engine.Bytes) throws(EngineError) -> Value {
        do { return try ValueCodec.decode(bytes, in: &self.arena, text: .borrowed) } catch {
            throw Self.failure("\(error)")
        }
    }

    private static func failure(_ reason: String) -> EngineError { .corrupt("cannot write a record as CSV: \(reason)") }
}
