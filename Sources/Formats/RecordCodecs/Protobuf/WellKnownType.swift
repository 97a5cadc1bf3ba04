internal import Calendars
internal import Columns

/// A Protobuf message type that stands for one SQL value.
enum WellKnownType: String, CaseIterable {
    case timestamp = "google.protobuf.Timestamp"
    case duration = "google.protobuf.Duration"
    case date = "google.type.Date"
    case time = "google.type.TimeOfDay"
    case decimal = "confluent.type.Decimal"
    case object = "google.protobuf.Struct"
    case list = "google.protobuf.ListValue"
    case value = "google.protobuf.Value"

    var type: SQLType {
        switch self {
        case .timestamp: .timestamptz
        case .duration: .interval
        case .date: .date
        case .time: .time
        case .decimal: .text
        case .object, .list, .value: .json
        }
    }

    /// Whether the last field of the message counts nanoseconds.
    var hasNanoseconds: Bool { self == .timestamp || self == .duration || self == .time }

    /// Computes the values from the columns of the message's fields.
    func values(_ parts: [Column]) throws(QueryError) -> Column {
        let numbers = parts.map { $0.values.cells(Int64.self) }
        func microseconds(_ row: Int) -> Int64? {
            Int64(exactly: Int128(numbers[0][row]) * 1_000_000 + Int128(numbers[1][row] / 1_000))
        }
        switch self {
        case .timestamp: return try parts[0].mapped(to: self.type, microseconds)
        case .duration:
            return try parts[0].mapped(to: self.type) {
                microseconds($0).flatMap { Interval(months: 0, days: 0, microseconds: $0)?.packed }
            }
        case .date:
            return try parts[0].mapped(to: self.type) { row -> Int64? in
                let date = CivilDate(year: numbers[0][row], month: numbers[1][row], day: numbers[2][row])
                return date.isValid ? date.days : nil
            }
        case .time:
            return try parts[0].mapped(to: self.type) { row -> Int64? in
                let minutes: Int64 = numbers[0][row] * 60 + numbers[1][row]
                let seconds: Int64 = minutes * 60 + numbers[2][row]
                let time: Int64 = seconds * 1_000_000 + numbers[3][row] / 1_000
                return (0...Interval.dayMicroseconds).contains(time) ? time : nil
            }
        case .decimal:
            return try parts[0].written(orFail: "a decimal is too long") {
                $1.append(unscaled: parts[0].texts.bytes(at: $0), scale: Int(numbers[2][$0]))
            }
        case .object, .list: return parts[0]
        case .value:
            return try .nested(count: parts[0].count, nulls: nil) { row, writer in
                writer.append(parts.dropFirst().first { !$0.isNull(row) }?.texts.bytes(at: row) ?? Bytes("null"))
            }
        }
    }
}

extension ProtobufSchema {
    static let wrappers: [String: Kind] = [
        "google.protobuf.DoubleValue": .double, "google.protobuf.FloatValue": .float,
        "google.protobuf.Int64Value": .int64,
        "google.protobuf.UInt64Value": .uint64, "google.protobuf.Int32Value": .int32,
        "google.protobuf.UInt32Value": .uint32,
        "google.protobuf.BoolValue": .bool, "google.protobuf.StringValue": .string,
        "google.protobuf.BytesValue": .bytes,
    ]

    /// The definitions that a registry does not list among the references of a schema.
    static let wellKnown: [Definition] = {
        /// The name of a field that is a message is also the name of its type.
        func message(
            _ name: String,
            _ fields: KeyValuePairs<String, Kind>,
            isRepeated: Bool = false,
            oneof: UInt64? = nil
        ) -> Definition {
            let members = zip(fields, UInt64(1)...).map {
                Member(
                    name: $0.key,
                    number: $1,
                    kind: $0.value,
                    typeName: $0.key,
                    isRepeated: isRepeated,
                    hasPresence: oneof != nil,
                    oneof: oneof
                )
            }
            return Definition(name: name, members: members, isMapEntry: name.hasSuffix("Entry"))
        }
        let others = [
            message("google.protobuf.Timestamp", ["seconds": .int64, "nanos": .int32]),
            message("google.protobuf.Duration", ["seconds": .int64, "nanos": .int32]),
            message("google.protobuf.Any", ["type_url": .string, "value": .bytes]),
            message("google.protobuf.Empty", [:]),
            message("google.protobuf.FieldMask", ["paths": .string], isRepeated: true),
            message("google.protobuf.Struct", ["FieldsEntry": .message], isRepeated: true),
            message("google.protobuf.Struct.FieldsEntry", ["key": .string, "Value": .message]),
            message("google.protobuf.ListValue", ["Value": .message], isRepeated: true),
            message(
                "google.protobuf.Value",
                [
                    "null": .int32, "number": .double, "string": .string, "bool": .bool, "Struct": .message,
                    "ListValue": .message,
                ],
                oneof: 0
            ),
            Definition(name: "google.protobuf.NullValue", symbols: [(0, "NULL_VALUE")]),
            message("google.type.Date", ["year": .int32, "month": .int32, "day": .int32]),
            message("google.type.TimeOfDay", ["hours": .int32, "minutes": .int32, "seconds": .int32, "nanos": .int32]),
            message("google.type.Money", ["currency_code": .string, "units": .int64, "nanos": .int32]),
            message("google.type.LatLng", ["latitude": .double, "longitude": .double]),
            message("confluent.type.Decimal", ["value": .bytes, "precision": .uint32, "scale": .int32]),
        ]
        return others + Self.wrappers.map { message($0.key, ["value": $0.value]) }
    }()
}
