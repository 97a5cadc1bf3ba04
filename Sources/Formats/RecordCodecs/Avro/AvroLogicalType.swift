internal import Columns
internal import WireFormat

/// The meaning of an Avro value, according to the specification or to Debezium.
enum AvroLogicalType: Hashable {
    case decimal(precision: Int, scale: Int)
    /// Bytes that contain an unscaled value and then its scale.
    case bigDecimal
    /// Debezium's record of a scale and an unscaled value.
    case variableDecimal
    case uuid, date, duration, json, zonedTimestamp
    /// A time, a timestamp or an interval, as a number of units.
    case ticks(SQLType, unitNanoseconds: Int64)

    private static let numbers: [String: AvroLogicalType] = {
        var types: [String: AvroLogicalType] = ["date": .date, "io.debezium.time.Date": .date]
        for (suffix, prefix, unit) in [
            ("millis", "", Int64(1_000_000)), ("micros", "Micro", 1_000), ("nanos", "Nano", 1),
        ] {
            types["time-\(suffix)"] = .ticks(.time, unitNanoseconds: unit)
            types["timestamp-\(suffix)"] = .ticks(.timestamptz, unitNanoseconds: unit)
            types["local-timestamp-\(suffix)"] = .ticks(.timestamp, unitNanoseconds: unit)
            types["io.debezium.time.\(prefix)Time"] = .ticks(.time, unitNanoseconds: unit)
            types["io.debezium.time.\(prefix)Timestamp"] = .ticks(.timestamp, unitNanoseconds: unit)
            types["io.debezium.time.\(prefix)Duration"] = .ticks(.interval, unitNanoseconds: unit)
        }
        return types
    }()

    /// Reads the annotation of a type, or returns nil if it is unknown or invalid, as the specification requires.
    init?(_ json: JSONValue, kind: AvroSchema.Kind, size: Int?) {
        let name = (json[member: "logicalType"] ?? json[member: "connect.name"] ?? json[member: "sqlType"])?.stringValue
        switch (kind, name ?? "") {
        case (.int, let name), (.long, let name):
            guard let type = Self.numbers[name] else { return nil }
            self = type
            // Iceberg marks timestamps without a time zone in this way.
            if case .ticks(.timestamptz, let unit) = type, json[member: "adjust-to-utc"] == .boolean(false) {
                self = .ticks(.timestamp, unitNanoseconds: unit)
            }
        case (.bytes, "decimal"), (.fixed, "decimal"):
            let scale = json[member: "scale"]?.integerValue ?? 0
            guard let precision = json[member: "precision"]?.integerValue, precision > 0,
                (0...precision).contains(scale)
            else { return nil }
            // Kafka Connect writes the precision 64 if it does not know one.
            let isUnknown = precision == 64 && json[member: "connect.name"] != nil && scale <= SQLType.precisionLimit
            self = .decimal(precision: isUnknown ? SQLType.precisionLimit : precision, scale: scale)
        case (.bytes, "big-decimal"): self = .bigDecimal
        case (.fixed, "uuid") where size == 16: self = .uuid
        case (.string, "uuid"): self = .uuid
        case (.fixed, "duration") where size == 12: self = .duration
        case (.string, "JSON"), (.string, "io.debezium.data.Json"): self = .json
        case (.string, "io.debezium.time.ZonedTimestamp"): self = .zonedTimestamp
        default: return nil
        }
    }

    var type: SQLType {
        switch self {
        case .decimal(let precision, let scale):
            precision > SQLType.precisionLimit ? .text : .decimal(precision: precision, scale: scale)
        case .bigDecimal, .variableDecimal, .uuid: .text
        case .date: .date
        case .duration: .interval
        case .json: .json
        case .zonedTimestamp: .timestamptz
        case .ticks(let type, _): type
        }
    }

    /// Converts the stored numbers or bytes to ``type``.
    func decode(_ raw: Column, kind: AvroSchema.Kind) throws(QueryError) -> Column {
        guard raw.storage == .bytes else { return try self.decode(numbers: raw) }
        let (texts, type) = (raw.texts, self.type)
        switch self {
        case .decimal(let precision, let scale):
            guard type != .text else {
                return try raw.written(orFail: "a decimal is too long") {
                    $1.append(unscaled: texts.bytes(at: $0), scale: scale)
                }
            }
            let limit = PowersOfTen.wide(precision).magnitude
            func value(_ row: Int) -> Int128? {
                texts.bytes(at: row).signedInteger.flatMap { $0.magnitude < limit ? $0 : nil }
            }
            guard type.storage == .int64 else { return try raw.mapped(to: type, value) }
            return try raw.mapped(to: type) { value($0).map { Int64($0) } }
        case .bigDecimal, .variableDecimal:
            return try raw.written(orFail: "a decimal is invalid") { row, writer in
                var cursor = BinaryCursor(texts.bytes(at: row))
                let (before, digits) = (kind == .record ? cursor.count() : 0, cursor.counted())
                return writer.append(unscaled: digits, scale: kind == .record ? before : cursor.count())
                    && cursor.isValid
            }
        case .uuid where kind == .fixed:
            return try raw.written { row, writer in
                for index in 0..<8 {
                    if (2...5).contains(index) { writer.append("-") }
                    writer.append(hex: texts.bytes(at: row)[2 * index..<2 * index + 2])
                }
                return true
            }
        case .duration:
            return try raw.mapped(to: type) { row -> Int128? in
                func part(_ offset: Int) -> Int64 { Int64(texts.bytes(at: row).word(at: offset) & 0xFFFF_FFFF) }
                return Interval(months: part(0), days: part(4), microseconds: part(8) * 1_000)?.packed
            }
        case .json:
            // Other text, such as Debezium's placeholder for an unchanged value, becomes a string.
            return try raw.checkedAsText().written { row, writer in
                let text = texts.bytes(at: row)
                guard TextCursor.isJSON(text) else {
                    writer.append(jsonString: text)
                    return true
                }
                for index in 0..<text.count where text[index] >= 32 { writer.append(byte: text[index]) }
                return true
            }
        default: return try TextConversion.parse(raw.checkedAsText(), as: type, isLenient: false)
        }
    }

    private func decode(numbers raw: Column) throws(QueryError) -> Column {
        let numbers = raw.int64s
        guard case .ticks(let type, let unit) = self else {
            return try raw.mapped(to: .date) { Int32(exactly: numbers[$0]).map { Int64($0) } }
        }
        let (factor, range) = (unit / 1_000, type == .time ? 0...Interval.dayMicroseconds : Int64.min...Int64.max)
        @inline(__always) func microseconds(_ row: Int) -> Int64? {
            var (value, isOverflow) = numbers[row].multipliedReportingOverflow(by: factor)
            if factor == 0 { value = numbers[row] / 1_000 - (numbers[row] % 1_000 < 0 ? 1 : 0) }
            // Debezium writes these numbers for PostgreSQL's infinite timestamps, in every unit.
            let isInfinite = numbers[row] == 9_223_372_036_825_200_000 || numbers[row] == -9_223_372_036_832_400_000
            return isOverflow || isInfinite || !range.contains(value) ? nil : value
        }
        guard type == .interval else { return try raw.mapped(to: type, microseconds) }
        return try raw.mapped(to: type) {
            microseconds($0).flatMap { Interval(months: 0, days: 0, microseconds: $0)?.packed }
        }
    }

    /// Converts values of ``type`` to the stored numbers or bytes, of which a fixed type has `size`.
    func encode(_ column: Column, size: Int?) throws(QueryError) -> Column {
        switch self {
        case .decimal:
            return try column.written(orFail: "a decimal does not fit in its fixed type") { row, writer in
                let value = column.storage == .int64 ? Int128(column.int64s[row]) : column.int128s[row]
                let needed = (136 - (value < 0 ? ~value : value).leadingZeroBitCount) / 8
                for index in (0..<(size ?? needed)).reversed() {
                    writer.append(byte: UInt8(truncatingIfNeeded: value >> (8 * index)))
                }
                return needed <= size ?? needed
            }
        case .uuid where size != nil:
            return try column.written(orFail: "a value is not a UUID") { row, writer in
                var cursor = TextCursor(column.texts.bytes(at: row))
                for _ in 0..<16 {
                    _ = cursor.take("-")
                    guard cursor.rest.count >= 2, let high = TextCursor.hexValue(cursor.next),
                        let low = TextCursor.hexValue(cursor.rest[1])
                    else { return false }
                    writer.append(byte: high << 4 | low)
                    cursor.offset += 2
                }
                return cursor.isAtEnd
            }
        case .duration:
            let problem = "an Avro duration cannot be negative or finer than a millisecond; cast the interval to TEXT"
            return try column.written(orFail: problem) { row, writer in
                let interval = Interval(packed: column.int128s[row])
                func append(_ part: Int64) -> Bool {
                    writer.append(word: UInt64(bitPattern: part), count: 4)
                    return UInt32(exactly: part) != nil
                }
                return append(Int64(interval.months)) && append(Int64(interval.days))
                    && append(interval.microseconds / 1_000) && interval.microseconds % 1_000 == 0
            }
        case .ticks(let type, let unit):
            let isInterval = type == .interval
            guard unit != 1_000 || isInterval else { return column }
            return try column.mapped(to: .bigint) { row -> Int64? in
                let value = isInterval ? Interval(packed: column.int128s[row]).totalMicroseconds : column.int64s[row]
                guard unit > 1_000 else { return unit == 1 ? Int64(exactly: Int128(value) * 1_000) : value }
                return value / 1_000 - (value % 1_000 < 0 ? 1 : 0)
            }
        case .zonedTimestamp:
            let json = try TextConversion.json(column, .timestamptz)
            return try json.written { row, writer in
                writer.append(unescaping: json.texts.bytes(at: row))
                return true
            }
        default: return column
        }
    }
}
