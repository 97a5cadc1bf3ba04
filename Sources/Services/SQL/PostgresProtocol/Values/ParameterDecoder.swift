internal import Calendars
internal import Columns
internal import SQLBinder

/// The conversion of a client's parameters, which leaves text for the binder to read as it reads a literal.
enum ParameterDecoder {
    /// The most digits in base 10,000 on either side of the point of a binary decimal.
    private static let numericDigitsLimit = 100

    /// Decodes a value, whose type is nil if Weir does not know it.
    static func decode(_ bytes: Bytes?, as type: PostgresType?, isBinary: Bool) throws(QueryError) -> ParameterValue {
        guard let bytes else { return .untyped(nil) }
        guard isBinary else { return try self.text(try bytes.validated(), type) }
        guard let type else {
            throw QueryError(state: .unsupported, "its type has no binary format", help: "send it as text")
        }
        do {
            let (value, sqlType) = try self.binary(bytes, type)
            if sqlType == .text, case .bytes(let text) = value {
                return try self.text(String(decoding: text, as: UTF8.self), type)
            }
            return ParameterValue(value, sqlType)
        } catch {
            // The message itself is intact, so the connection can continue.
            throw error.isFatal ? self.invalid(type) : error
        }
    }

    private static func invalid(_ type: PostgresType) -> QueryError {
        QueryError(state: .invalidBinary, "the bytes are not a value of type \(type.displayName) in the binary format")
    }

    private static func text(_ text: String, _ type: PostgresType?) throws(QueryError) -> ParameterValue {
        switch type?.sqlType {
        case .bigint: if let value = Int64(text) { return ParameterValue(.int64(value), .bigint) }
        case .integer: if let value = Int32(text) { return ParameterValue(.int64(Int64(value)), .integer) }
        case .text where type?.oid == PostgresType.uuid.oid:
            let digits = text.filter { !"{-}".contains($0) }
            guard digits.count == 32, digits.first != "+", let value = UInt128(digits, radix: 16) else {
                throw QueryError(state: .invalidText, "the text is not a UUID")
            }
            return .untyped(self.text(uuid: value))
        case .list(.text) where type?.elementOID == PostgresType.uuid.oid:
            let list = try ParameterValue.untyped(text).converted(to: .list(.text)).value
            let items = try ListElements(of: Column(.bytes, [list]), .text).values.scalars.map {
                item throws(QueryError) in
                item == .null
                    ? "NULL"
                    : TextConversion.text(of: try self.text(TextConversion.text(of: item, .text), .uuid).value, .text)
            }
            return .untyped("{" + items.joined(separator: ",") + "}")
        case .list(.json):
            // A cast would turn each quoted element into a JSON string. Both kinds of list have the same encoding.
            let list = try ParameterValue.untyped(text).converted(to: .list(.text)).value
            let elements = ListElements(of: Column(.bytes, [list]), .text)
            _ = try TextConversion.parse(elements.values, as: .json, isLenient: false)
            return ParameterValue(list, .list(.json))
        default: break
        }
        return .untyped(text)
    }

    private static func text(uuid: UInt128) -> String {
        let digits = String(uuid, radix: 16)
        var text = Array(String(repeating: "0", count: 32 - digits.count) + digits)
        for index in [20, 16, 12, 8] { text.insert("-", at: index) }
        return String(text)
    }

    /// Returns a value, or its text if the binder must check it or choose its scale.
    private static func binary(_ bytes: Bytes, _ type: PostgresType) throws(QueryError) -> (Scalar, SQLType) {
        var reader = FieldReader(bytes)
        let sqlType = type.sqlType ?? .text
        let value: Scalar
        switch sqlType {
        case .boolean: value = .boolean(try reader.integer(UInt8.self) != 0)
        case .integer where type.length == 2: value = .int64(Int64(try reader.integer(Int16.self)))
        case .integer: value = .int64(Int64(try reader.integer(Int32.self)))
        case .bigint where type.length == 4: value = .int64(Int64(try reader.integer(UInt32.self)))
        case .bigint: value = .int64(try reader.integer(Int64.self))
        // The shortest digits give the same double as the text format does.
        case .double where type.length == 4:
            value = .double(Double(Float(bitPattern: try reader.integer(UInt32.self)).description) ?? .nan)
        case .double: value = .double(Double(bitPattern: try reader.integer(UInt64.self)))
        case .date, .time, .timestamp, .timestamptz, .interval:
            guard let time = try self.time(&reader, sqlType) else {
                throw QueryError(state: .timeOutOfRange, "the \(type.displayName) is infinite or out of range")
            }
            value = time
        case .bytea: value = .bytes(try reader.rest().array)
        case .decimal: value = .text(try self.numeric(&reader))
        case .list: value = .bytes(try self.array(&reader, type))
        case .text where type.oid == PostgresType.uuid.oid:
            value = .text(self.text(uuid: try reader.integer(UInt128.self)))
        default:
            if type.oid == PostgresType.jsonb.oid, try reader.integer(UInt8.self) != 1 { throw self.invalid(type) }
            value = .text(try reader.rest().validated())
        }
        try reader.finish()
        if case .bytes = value, sqlType != .bytea { return (value, .text) }
        return (value, sqlType)
    }

    private static func time(_ reader: inout FieldReader, _ type: SQLType) throws(QueryError) -> Scalar? {
        guard type != .date else {
            let days = Int64(try reader.integer(Int32.self)) + ColumnEncoder.epochDays
            return abs(days) < CivilDate.yearLimit * 365 ? .int64(days) : nil
        }
        let microseconds = try reader.integer(Int64.self)
        switch type {
        case .time: return (0...Interval.dayMicroseconds).contains(microseconds) ? .int64(microseconds) : nil
        case .interval:
            let (days, months) = (Int64(try reader.integer(Int32.self)), Int64(try reader.integer(Int32.self)))
            return Interval(months: months, days: days, microseconds: microseconds).map { .int128($0.packed) }
        default:
            let (instant, overflows) = microseconds.addingReportingOverflow(ColumnEncoder.epochMicroseconds)
            return overflows || microseconds == .min ? nil : .int64(instant)
        }
    }

    private static func numeric(_ reader: inout FieldReader) throws(QueryError) -> String {
        let (count, weight) = (Int(try reader.integer(UInt16.self)), Int(try reader.integer(Int16.self)))
        let (sign, scale) = (try reader.integer(UInt16.self), Int(try reader.integer(UInt16.self)))
        var digits: [UInt16] = []
        for _ in 0..<count { digits.append(try reader.integer(UInt16.self)) }
        if let special = [0xC000: "NaN", 0xD000: "Infinity", 0xF000: "-Infinity"][sign] { return special }
        guard sign == 0 || sign == 0x4000, digits.allSatisfy({ $0 < 10_000 }) else { throw self.invalid(.numeric) }
        guard max(weight, scale / 4) < self.numericDigitsLimit else {
            throw QueryError(state: .numberOutOfRange, "the decimal has too many digits")
        }
        var text = TextWriter()
        if sign != 0 { text.append("-") }
        for power in stride(from: max(weight, 0), through: -(scale + 3) / 4, by: -1) {
            if power == -1 { text.append(".") }
            let digit = digits.indices.contains(weight - power) ? digits[weight - power] : 0
            text.append(digits: UInt64(digit), width: power == max(weight, 0) ? 1 : 4)
        }
        text.count -= (4 - scale % 4) % 4
        return withExtendedLifetime(text) { text.bytes.string }
    }

    private static func array(_ reader: inout FieldReader, _ type: PostgresType) throws(QueryError) -> [UInt8] {
        let (dimensions, flags) = (try reader.integer(UInt32.self), try reader.integer(UInt32.self))
        guard flags <= 1, let element = PostgresType(oid: try reader.integer(UInt32.self)),
            element.sqlType == type.element?.sqlType
        else { throw self.invalid(type) }
        guard dimensions <= 1 else { throw QueryError(state: .unsupported, "an array must have one dimension") }
        let count = dimensions == 0 ? 0 : try reader.integer(UInt32.self)
        // Lists have no lower bound.
        _ = try reader.take(4 * Int(dimensions))
        var text = TextWriter(lengthLimit: ProtocolLimits.retainedBytes)
        text.append("{")
        for index in 0..<count {
            if index > 0 { text.append(",") }
            var (value, type) = (Scalar.null, SQLType.text)
            if let bytes = try reader.value() { (value, type) = try self.binary(bytes, element) }
            let column = TextConversion.format(Column(type.storage, [value]), type)
            withExtendedLifetime(column) { text.append(element: EncodedCells(column)[0]) }
            guard text.reserve(1), !text.isTooLong else { throw QueryError(state: .limitExceeded, "it is too large") }
        }
        text.append("}")
        return withExtendedLifetime(text) { text.bytes.array }
    }
}
