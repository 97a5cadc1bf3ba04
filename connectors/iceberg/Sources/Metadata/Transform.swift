internal import Calendars
internal import Columns
internal import Parquet

/// A function that derives a partition value from a column.
enum Transform: Hashable, Sendable {
    case identity, void, year, month, day, hour
    case bucket(Int64)
    case truncate(Int64)

    /// A transform that does not exist for its type, which prevents only pruning and writing.
    case unknown(String)

    init(_ text: String, of source: IdentifiedField) {
        let (words, type) = (text.lowercased().split { $0 == "[" || $0 == "]" }, source.type)
        let number = words.count == 2 ? Int64(Int32(words[1]) ?? 0) : 0
        let isTime = words.count == 1 && [.date, .timestamp, .timestamptz].contains(type)
        let isString = type.storage == .bytes && source.narrow != .uuid && source.fixedLength == 0
        self =
            switch words.first ?? "" {
            case "void": .void
            case _ where type.isNested || type == .json: .unknown(text)
            case "identity" where words.count == 1: .identity
            case "year" where isTime: .year
            case "month" where isTime: .month
            case "day" where isTime: .day
            case "hour" where isTime && type != .date: .hour
            case "bucket" where number > 0 && type != .boolean && type != .double: .bucket(number)
            case "truncate" where number > 0 && (type.isInteger || type.isDecimal || isString): .truncate(number)
            default: .unknown(text)
            }
    }

    func apply(to column: Column, of source: IdentifiedField) throws(QueryError) -> Column {
        var result: Column?
        switch self {
        case .identity: return column
        case .void: return Column(column.storage, repeating: .null, count: column.count)
        case .unknown(let name): throw .unsupported("the partition transform '\(name.prefix(60))'")
        case .bucket(let count): result = Self.buckets(column, of: source, count: UInt32(count))
        case .truncate(let width) where column.storage == .bytes:
            result = Self.prefixes(column, isText: source.type == .text, width: Int(width))
        case .truncate(let width): result = Self.multiples(column, of: source.type, width: width)
        default: result = self.periods(column, isDate: source.type == .date)
        }
        result?.setNulls(column.nulls)
        guard let result else {
            throw QueryError(
                "invalid-value",
                "a value of the column '\(source.name)' is out of range for its partitioning"
            )
        }
        return result
    }

    private func periods(_ column: Column, isDate: Bool) -> Column? {
        let result = Column(.int64, count: column.count)
        let (from, to) = (column.int64s, result.int64s)
        let unit: Int64 = isDate ? 1 : self == .hour ? 3_600_000_000 : Interval.dayMicroseconds
        let (isYear, isMonth) = (self == .year, self == .month)
        for row in 0..<column.count {
            to[row] = from[row] / unit - (from[row] % unit < 0 ? 1 : 0)
            guard Int32(exactly: to[row]) != nil else { return nil }
            guard isYear || isMonth else { continue }
            let date = CivilDate(days: to[row])
            to[row] = isYear ? date.year - 1970 : (date.year - 1970) * 12 + date.month - 1
        }
        return result
    }

    private static func multiples(_ column: Column, of type: SQLType, width: Int64) -> Column? {
        var lowest = type == .integer ? Int128(Int32.min) : Int128(Int64.min)
        if case .decimal(let precision, _) = type { lowest = 1 - PowersOfTen.wide(precision) }
        let (result, isNarrow) = (Column(column.storage, count: column.count), column.storage == .int64)
        for row in 0..<column.count {
            let value = isNarrow ? Int128(column.int64s[row]) : column.int128s[row]
            let rest = isNarrow ? column.int64s[row] % width : Int64(value % Int128(width))
            let floor = value &- Int128(rest < 0 ? rest + width : rest)
            guard value >= lowest, floor >= lowest else { return nil }
            if isNarrow { result.int64s[row] = Int64(floor) } else { result.int128s[row] = floor }
        }
        return result
    }

    private static func prefixes(_ column: Column, isText: Bool, width: Int) -> Column {
        var result = Column(.bytes, count: column.count)
        result.owners = column.owners
        for row in 0..<column.count {
            let value = column.texts.bytes(at: row)
            var (end, count) = (0, 0)
            while end < value.count {
                if !isText || value[end] & 0xC0 != 0x80 { count += 1 }
                if count > width { break }
                end += 1
            }
            result.texts[row] = TextView(padded: value[0..<end])
        }
        return result
    }

    private static func buckets(_ column: Column, of source: IdentifiedField, count: UInt32) -> Column {
        let (result, scratch) = (Column(.int64, count: column.count), Buffer(byteCount: 16))
        defer { extendLifetime(scratch) }
        let (to, word, words) = (result.int64s, scratch.cells(Int128.self), column.values.bytes)
        let (isDecimal, isUUID, isNarrow) = (source.type.isDecimal, source.narrow == .uuid, column.storage == .int64)
        for row in 0..<column.count {
            var bytes = scratch.bytes
            if isDecimal {
                let value = isNarrow ? Int128(column.int64s[row]) : column.int128s[row]
                (word[0], bytes) = (value.bigEndian, bytes[16 - value.minimalByteCount..<16])
            } else if isUUID {
                word[0] = (column.texts.bytes(at: row).uuid ?? 0).bigEndian
            } else {
                bytes = isNarrow ? words[8 * row..<8 * row + 8] : column.texts.bytes(at: row)
            }
            to[row] = Int64((bytes.murmurHash & 0x7FFF_FFFF) % count)
        }
        return result
    }
}

extension Bytes {
    /// The 32-bit MurmurHash3 for x86 with the seed 0, of bytes that are followed by padding.
    @inline(__always) fileprivate var murmurHash: UInt32 {
        func rotated(_ value: UInt32, by count: UInt32) -> UInt32 { value &<< count | value &>> (32 - count) }
        var hash: UInt32 = 0
        for offset in stride(from: 0, to: self.count, by: 4) {
            let left = self.count - offset
            let block =
                UInt32(truncatingIfNeeded: self.word(at: offset)) & (left < 4 ? ~(UInt32.max << (8 * left)) : .max)
            hash ^= rotated(block &* 0xCC9E_2D51, by: 15) &* 0x1B87_3593
            if left >= 4 { hash = rotated(hash, by: 13) &* 5 &+ 0xE654_6B64 }
        }
        hash ^= UInt32(truncatingIfNeeded: self.count)
        hash = (hash ^ hash >> 16) &* 0x85EB_CA6B
        hash = (hash ^ hash >> 13) &* 0xC2B2_AE35
        return hash ^ hash >> 16
    }
}
