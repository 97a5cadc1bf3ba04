internal import Columns

/// A Parquet physical type.
enum PhysicalType: Int {
    case boolean, int32, int64, int96, float, double, byteArray, fixedLengthByteArray
}

/// The unit of a time or a timestamp.
enum TimeUnit: Int {
    case milliseconds = 1
    case microseconds, nanoseconds
}

/// The type annotation of a Parquet column or group, taken from its logical type or its legacy converted type.
///
/// Source: `LogicalTypes.md` in the Apache Parquet format repository.
enum Annotation: Equatable {
    case none, text, json, uuid, date, float16, interval, unsigned, list, map
    /// A column in which every value is NULL.
    case null
    /// An integer of 8 or 16 bits.
    case small(NarrowType)
    case decimal(precision: Int, scale: Int)
    case time(TimeUnit)
    case timestamp(TimeUnit, isUTC: Bool)

    init(convertedType: Int, precision: Int, scale: Int) {
        self =
            switch convertedType {
            case 0, 4: .text
            case 1, 2: .map
            case 3: .list
            case 5: .decimal(precision: precision, scale: scale)
            case 6: .date
            case 7: .time(.milliseconds)
            case 8: .time(.microseconds)
            case 9: .timestamp(.milliseconds, isUTC: true)
            case 10: .timestamp(.microseconds, isUTC: true)
            case 11: .small(.utinyint)
            case 12: .small(.usmallint)
            case 13, 14: .unsigned
            case 15: .small(.tinyint)
            case 16: .small(.smallint)
            case 19: .json
            case 21: .interval
            default: .none
            }
    }

    /// Reads a `LogicalType`.
    ///
    /// Unknown types become `.none`.
    init(_ reader: inout ThriftReader) {
        self = .none
        var field: Int?
        while reader.next(&field) {
            switch field {
            case 5, 7, 8, 10:
                self = Self.parameterised(field ?? 0, &reader)
                continue
            case 1, 4: self = .text
            case 2: self = .map
            case 3: self = .list
            case 6: self = .date
            case 11: self = .null
            case 12: self = .json
            case 14: self = .uuid
            case 15: self = .float16
            default: break
            }
            reader.skip()
        }
    }

    /// Reads a logical type that has two parameters.
    private static func parameterised(_ member: Int, _ reader: inout ThriftReader) -> Annotation {
        var (first, second, flag) = (0, 0, false)
        var field: Int?
        while reader.next(&field) {
            switch (member, field) {
            case (5, 1), (10, 1): first = reader.integer()
            case (5, 2): second = reader.integer()
            case (7, 1), (8, 1), (10, 2): flag = reader.boolean()
            case (7, 2), (8, 2): second = reader.union()
            default: reader.skip()
            }
        }
        if member == 5 { return .decimal(precision: second, scale: first) }
        if member == 10, first == 8 { return .small(flag ? .tinyint : .utinyint) }
        if member == 10, first == 16 { return .small(flag ? .smallint : .usmallint) }
        if member == 10 { return !flag && first >= 32 ? .unsigned : .none }
        guard let unit = TimeUnit(rawValue: second) else { return .none }
        return member == 7 ? .time(unit) : .timestamp(unit, isUTC: flag)
    }
}

/// An element of the flattened schema in a Parquet footer.
struct SchemaElement {
    enum Repetition: Int {
        case required, optional, repeated
    }

    var name = ""

    /// The type of a leaf, or nil for a group.
    var physicalType: PhysicalType?
    var fixedLength = 0
    var repetition = Repetition.required
    var childCount = 0
    var annotation = Annotation.none
    var fieldID: Int?

    init(_ reader: inout ThriftReader) {
        var (convertedType, precision, scale, hasName) = (-1, 0, 0, false)
        var field: Int?
        while reader.next(&field) {
            switch field {
            case 1:
                self.physicalType = PhysicalType(rawValue: reader.integer())
                if self.physicalType == nil { reader.fail("a column has an unknown physical type") }
            case 2: self.fixedLength = reader.integer()
            case 3:
                let repetition = Repetition(rawValue: reader.integer())
                if let repetition {
                    self.repetition = repetition
                } else {
                    reader.fail("a field has an unknown repetition type")
                }
            case 4: (self.name, hasName) = (reader.string(), true)
            case 5: self.childCount = reader.integer()
            case 6: convertedType = reader.integer()
            case 7: scale = reader.integer()
            case 8: precision = reader.integer()
            case 9: self.fieldID = reader.integer()
            case 10: self.annotation = Annotation(&reader)
            default: reader.skip()
            }
        }
        if !hasName || self.childCount < 0 { reader.fail("a schema element is invalid") }
        if self.childCount > 0 { self.physicalType = nil }
        if self.annotation == .none {
            self.annotation = Annotation(convertedType: convertedType, precision: precision, scale: scale)
        }
    }
}
