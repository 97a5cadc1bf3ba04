package import Columns

/// A decoder of the buffers of Arrow arrays, which trusts no length, offset or value.
package struct ArrowReader {
    /// The range of SQL's dates in days, and of its times of day and timestamps in microseconds.
    private static let days: ClosedRange<Int64> = -2_119_000_000...2_117_000_000
    private static let times: ClosedRange<Int64> = 0...Interval.dayMicroseconds
    private static let instants: ClosedRange<Int64> = (.min + 2)...(.max - 1)

    private let body: Buffer
    private var offset: Int = 0

    package init(_ body: Buffer) { self.body = body }

    package var isAtEnd: Bool { self.offset == self.body.byteCount }

    /// Reads a column, which must have the given number of rows.
    ///
    /// The members of a NULL structure have arbitrary values, so they inherit its `nulls`.
    package mutating func column(
        _ type: SQLType,
        count: Int,
        nulls inherited: Buffer? = nil
    ) throws(PythonFailure) -> Column {
        guard try self.word() == count else { throw .malformed("a column has the wrong number of rows") }
        let validity: Bytes = try self.buffer(atLeast: 0)
        guard validity.count == 0 || validity.count >= (count + 7) / 8 else { throw .truncated }
        let nulls: Buffer? = validity.count == 0 ? inherited : Self.flags(validity, count: count, inverted: 1).values
        if validity.count > 0, let inherited, let own: Cells<UInt8> = nulls?.cells() {
            for row in 0..<count { own[row] |= inherited.bytes[row] }
        }
        if type.isNested { return try self.nested(type, count: count, nulls: nulls) }
        var column: Column = try self.scalars(type, count: count, nulls: nulls)
        column.setNulls(nulls)
        try Self.check(column, type)
        return column
    }

    private mutating func scalars(_ type: SQLType, count: Int, nulls: Buffer?) throws(PythonFailure) -> Column {
        switch type {
        case .null, .boolean: return Self.flags(try self.buffer(atLeast: (count + 7) / 8), count: count, inverted: 0)
        case .integer, .date: return try self.cells(.int64, count) { (value: Int32) in Int64(value) }
        case .bigint, .double, .time, .timestamp, .timestamptz:
            return try self.cells(type.storage, count) { (value: UInt64) in value }
        case .decimal(let precision, _):
            var wide: Column = try self.cells(.int128, count) { (value: Int128) in value }
            wide.setNulls(nulls)
            let (values, limit) = (wide.int128s, (0..<precision).reduce(UInt128(1)) { power, _ in power * 10 })
            guard (0..<count).allSatisfy({ values[$0].magnitude < limit }) else { throw .outOfRange(type) }
            guard type.storage == .int64 else { return wide }
            let narrow = Column(.int64, count: count)
            withExtendedLifetime(wide) { for row in 0..<count { narrow.int64s[row] = Int64(values[row]) } }
            return narrow
        case .interval:
            var (row, isExact): (Int, Bool) = (0, true)
            let column: Column = try self.cells(.int128, count) { (value: (Int32, Int32, Int64)) -> Int128 in
                let interval = Interval(months: Int64(value.0), days: Int64(value.1), microseconds: value.2 / 1_000)
                if interval == nil || value.2 % 1_000 != 0, nulls?.bytes[row] != 1 { isExact = false }
                row += 1
                return interval?.packed ?? 0
            }
            guard isExact else { throw .outOfRange(type) }
            return column
        default:
            let ends: Selection = try self.ends(count)
            let data: Bytes = try self.buffer(atLeast: count == 0 ? 0 : Int(ends.rows[count - 1]))
            var column = Column(.bytes, count: count)
            let (texts, positions) = (column.texts, ends.rows)
            for row in 0..<count { texts[row] = TextView(padded: data[positions.range(at: row)]) }
            defer { extendLifetime(ends) }
            if type != .bytea, !Self.areTexts(data, ends) {
                // The bytes of a NULL are arbitrary.
                guard (0..<count).allSatisfy({ nulls?.bytes[$0] == 1 || Self.isUTF8(texts.bytes(at: $0)) }) else {
                    throw .malformed("a text is not valid UTF-8")
                }
            }
            column.owners = [self.body]
            return column
        }
    }

    private mutating func nested(_ type: SQLType, count: Int, nulls: Buffer?) throws(PythonFailure) -> Column {
        let built: Result<Column, QueryError>
        if let element = type.element {
            let ends: Selection = try self.ends(count)
            let values: Column = try self.column(element, count: count == 0 ? 0 : Int(ends.rows[count - 1]))
            if type.isMap, case let keys = values.member(at: 0, element.children[0]),
                (0..<keys.count).contains(where: keys.isNull)
            {
                throw .malformed("a map has a NULL key")
            }
            built = Result { () throws(QueryError) in
                try ListElements(values, ends: ends, nulls: nulls).lists(of: element)
            }
        } else {
            var members: [Column] = []
            for member in type.children { members.append(try self.column(member, count: count, nulls: nulls)) }
            built = Result { () throws(QueryError) in
                try .structures(of: members, type.children, count: count, nulls: nulls)
            }
        }
        do { return try built.get() } catch { throw PythonFailure(.invalid, error.description) }
    }

    private static func check(_ column: Column, _ type: SQLType) throws(PythonFailure) {
        switch type {
        case .date, .time, .timestamp, .timestamptz:
            let (values, range) = (
                column.int64s, type == .date ? Self.days : type == .time ? Self.times : Self.instants
            )
            guard (0..<column.count).allSatisfy({ range.contains(values[$0]) }) else { throw .outOfRange(type) }
        case .json:
            do { _ = try TextConversion.parse(column, as: .json, isLenient: false) } catch {
                throw PythonFailure(.invalid, error.message)
            }
        default: break
        }
    }

    /// Returns whether the bytes are UTF-8, and no text ends inside a character.
    private static func areTexts(_ data: Bytes, _ ends: Selection) -> Bool {
        let positions: Cells<UInt32> = ends.rows
        return self.isUTF8(data)
            && (0..<ends.count).allSatisfy { positions[$0] == data.count || data[Int(positions[$0])] & 0xC0 != 0x80 }
    }

    private static func isUTF8(_ text: Bytes) -> Bool {
        let bytes = unsafe UnsafeBufferPointer(start: text.base.assumingMemoryBound(to: UInt8.self), count: text.count)
        return unsafe (try? UTF8Span(validating: Span(_unsafeElements: bytes))) != nil
    }

    /// Reads offsets that start at 0 and never decrease, and returns all but the first.
    private mutating func ends(_ count: Int) throws(PythonFailure) -> Selection {
        let bytes: Bytes = try self.buffer(atLeast: count == 0 ? 0 : 4 * (count + 1))
        var (ends, last): (Selection, Int32) = (Selection(capacity: count), 0)
        guard count == 0 || UInt32(truncatingIfNeeded: bytes.word(at: 0)) == 0 else { throw .disordered }
        for row in 0..<count {
            let end = Int32(truncatingIfNeeded: bytes.word(at: 4 * (row + 1)))
            guard end >= last else { throw .disordered }
            (ends.rows[row], last) = (UInt32(end), end)
        }
        ends.count = count
        return ends
    }

    @inline(__always) private mutating func cells<Stored: BitwiseCopyable, Cell: BitwiseCopyable>(
        _ storage: Storage,
        _ count: Int,
        _ convert: (Stored) -> Cell
    ) throws(PythonFailure) -> Column {
        let stride: Int = MemoryLayout<Stored>.stride
        let bytes: Bytes = try self.buffer(atLeast: count * stride)
        let column = Column(storage, count: count)
        let cells: Cells<Cell> = column.values.cells()
        for row in 0..<count {
            cells[row] = convert(unsafe bytes.base.loadUnaligned(fromByteOffset: row &* stride, as: Stored.self))
        }
        return column
    }

    private static func flags(_ bits: Bytes, count: Int, inverted: UInt8) -> Column {
        let column = Column(.byte, count: count)
        let flags: Cells<UInt8> = column.flags
        for row in 0..<count { flags[row] = (bits[row &>> 3] &>> UInt8(row & 7)) & 1 ^ inverted }
        return column
    }

    private mutating func buffer(atLeast needed: Int) throws(PythonFailure) -> Bytes {
        let (count, start): (Int, Int) = (try self.word(), self.offset)
        guard count >= needed, count + (-count & 7) <= self.body.byteCount - start else { throw .truncated }
        self.offset += count + (-count & 7)
        return self.body.bytes[start..<start + count]
    }

    private mutating func word() throws(PythonFailure) -> Int {
        guard self.offset + 8 <= self.body.byteCount, let word = Int32(exactly: self.body.bytes.word(at: self.offset))
        else { throw .truncated }
        self.offset += 8
        return Int(word)
    }
}

extension PythonFailure {
    fileprivate static let truncated: PythonFailure = .malformed("a buffer has the wrong length")
    fileprivate static let disordered: PythonFailure = .malformed("the offsets of a column are not in order")

    fileprivate static func outOfRange(_ type: SQLType) -> PythonFailure {
        PythonFailure(.invalid, "a value is outside the range or the precision of \(type)")
    }
}
