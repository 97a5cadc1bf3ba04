/// The header of a checkpoint chunk.
///
///     chunk:  u8 version, u8 kind, u8 1 if keys expire, u8 first key group, u8 end of the key groups, records, u8 0
///     record: u8 1, page | u8 2, lower bound, upper bound, page | u8 3, lower bound, page
///     bound:  u64 lead, varint key size, key, varint entry key size + 1, entry key
///     page:   u32 size, the content of a ``Page``
///
/// A chunk of the kind `header` has a u32 size and the caller's bytes instead of records.
struct ChunkHeader {
    enum Kind: UInt8 {
        case header, entries, timers, expiry
    }

    static var version: UInt8 { 1 }

    let kind: Kind
    let expiresKeys: Bool
    /// The key groups of the subtask that wrote the chunk.
    ///
    /// The chunk replaces entries only in these groups.
    let groups: Range<Int>

    func append(to chunk: inout [UInt8]) {
        chunk += [Self.version, self.kind.rawValue, self.expiresKeys ? 1 : 0]
        chunk += [UInt8(self.groups.lowerBound), UInt8(self.groups.upperBound)]
    }
}

/// The type tag in the first byte of a chunk record.
enum ChunkRecord: UInt8 {
    case end
    /// Adds the entries of a page.
    case add
    /// Replaces the entries between two bounds with those of a page, so that removals need no tombstones.
    case replace
    /// Replaces all entries at or after a bound with those of a page.
    case replaceRest

    static func append(_ bound: Position, to chunk: inout [UInt8]) {
        unsafe withUnsafeBytes(of: bound.lead.littleEndian) { unsafe chunk.append(contentsOf: $0) }
        self.append(size: bound.key.count, bound.key, to: &chunk)
        self.append(size: bound.entry.count + 1, bound.entry, to: &chunk)
    }

    private static func append(size: Int, _ bytes: RawBytes, to chunk: inout [UInt8]) {
        var rest = size
        while rest >= 0x80 {
            chunk.append(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        chunk.append(UInt8(rest))
        if bytes.count > 0 { unsafe chunk.append(contentsOf: bytes.buffer) }
    }
}

/// A bounds-checked reader for untrusted chunk data.
struct ChunkReader {
    private var rest: RawBytes

    init(_ bytes: RawBytes) { self.rest = bytes }

    var isAtEnd: Bool { self.rest.count == 0 }

    mutating func bytes(_ count: Int) throws(RowStateError) -> RawBytes {
        guard count >= 0, count <= self.rest.count else {
            throw .damaged("a chunk is truncated or has an invalid size")
        }
        defer { self.rest = unsafe RawBytes(self.rest.start + count, self.rest.count - count) }
        return unsafe RawBytes(self.rest.start, count)
    }

    mutating func byte() throws(RowStateError) -> UInt8 { try self.bytes(1)[0] }

    mutating func lead() throws(RowStateError) -> UInt64 {
        unsafe UInt64(littleEndian: try self.bytes(8).start.loadUnaligned(as: UInt64.self))
    }

    mutating func size() throws(RowStateError) -> Int {
        unsafe Int(UInt32(littleEndian: try self.bytes(4).start.loadUnaligned(as: UInt32.self)))
    }

    mutating func varint() throws(RowStateError) -> Int {
        var value = 0
        for group in 0..<4 {
            let byte = try self.byte()
            value |= Int(byte & 0x7F) << (7 * group)
            if byte < 0x80 { return value }
        }
        throw .damaged("a chunk has an invalid size")
    }

    /// Reads an entry key, given its encoded size, which is the actual size plus one.
    mutating func entryKey(size: Int) throws(RowStateError) -> RawBytes {
        size == 0 ? .lowest : try self.bytes(size - 1)
    }

    mutating func bound() throws(RowStateError) -> Position {
        let lead = try self.lead()
        let key = try self.bytes(try self.varint())
        return Position(lead: lead, key: key, entry: try self.entryKey(size: try self.varint()))
    }

    mutating func header() throws(RowStateError) -> ChunkHeader {
        let version = try self.byte()
        guard version == ChunkHeader.version else { throw .damaged("a chunk has the unknown version \(version)") }
        let fields = try self.bytes(4)
        guard let kind = ChunkHeader.Kind(rawValue: fields[0]), fields[1] <= 1, fields[2] <= fields[3],
            fields[3] <= KeyGroups.count
        else { throw .damaged("a chunk has an invalid header") }
        return ChunkHeader(kind: kind, expiresKeys: fields[1] == 1, groups: Int(fields[2])..<Int(fields[3]))
    }
}
