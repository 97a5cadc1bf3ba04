internal import Columns

/// A leaf column of a Parquet schema, stored as one column chunk per row group.
struct Leaf {
    /// The maximum precision of a decimal, which keeps its value within the range of a double.
    private static let decimalDigitLimit = 300

    let physicalType: PhysicalType

    /// The size of a stored value in bytes, or 0 for booleans and variable-length values.
    let width: Int

    /// The annotation, or `.none` if it does not apply to the physical type.
    var annotation: Annotation

    /// The type that values are decoded to.
    var type: SQLType

    /// Whether the column is declared to hold only NULL.
    let isAlwaysNull: Bool
    let definitionLevel: Int
    let repetitionLevel: Int

    /// Whether the values are stored as 4-byte or 8-byte numbers.
    let isNumber: Bool

    /// The calendar of the stored dates or timestamps, or nil if they need no conversion.
    var calendar: LegacyCalendar?

    /// Whether the program accepts that values lose their nanoseconds, or digits that their type cannot hold.
    private(set) var mayRound: Bool = false

    /// The largest scale with which a decimal of more than 38 digits is read.
    private static let wideScaleLimit: Int = 18

    init(_ element: SchemaElement, _ physical: PhysicalType, definition: Int, repetition: Int) throws(QueryError) {
        self.physicalType = physical
        self.definitionLevel = definition
        self.repetitionLevel = repetition
        self.isAlwaysNull = element.annotation == .null
        self.width =
            switch physical {
            case .boolean, .byteArray: 0
            case .int32, .float: 4
            case .int64, .double: 8
            case .int96: 12
            case .fixedLengthByteArray: element.fixedLength
            }
        self.isNumber = physical == .int32 || physical == .int64 || physical == .float || physical == .double
        if physical == .fixedLengthByteArray, self.width < 1 || self.width > TextView.lengthLimit {
            throw .damaged("the column `\(element.name)` has a fixed length of \(self.width) bytes")
        }
        if case .decimal(let precision, let scale) = element.annotation,
            precision < 1 || precision > Self.decimalDigitLimit || scale < 0 || scale > precision
        {
            throw .unsupported(
                "the column `\(element.name)` has the type DECIMAL(\(precision),\(scale))",
                help:
                    "write it with a precision from 1 to \(Self.decimalDigitLimit) and a scale from 0 to the precision"
            )
        }
        let annotated = Self.type(of: element.annotation, physical, width: self.width)
        self.annotation = annotated == nil ? .none : element.annotation
        self.type = annotated ?? Self.type(of: physical)
    }

    mutating func acceptRounding() {
        self.mayRound = true
        if self.isWideDecimal { self.type = .double }
    }

    var isWideDecimal: Bool {
        if case .decimal(let precision, _) = self.annotation { precision > SQLType.precisionLimit } else { false }
    }

    /// Whether the stored bytes are used as the decoded values without conversion.
    var keepsBytes: Bool { self.type.storage == .bytes && self.annotation != .uuid }

    var narrow: NarrowType {
        switch self.annotation {
        case .small(let type): type
        case .unsigned: self.physicalType == .int32 ? .uinteger : .ubigint
        case .uuid: .uuid
        case .float16: .widenedFloat
        default: self.physicalType == .float ? .widenedFloat : .wide
        }
    }

    var hasNanoseconds: Bool {
        switch self.annotation {
        case .time(let unit), .timestamp(let unit, _): unit == .nanoseconds
        default: self.physicalType == .int96
        }
    }

    private static func type(of physical: PhysicalType) -> SQLType {
        switch physical {
        case .boolean: .boolean
        case .int32: .integer
        case .int64: .bigint
        case .int96: .timestamp
        case .float, .double: .double
        case .byteArray, .fixedLengthByteArray: .bytea
        }
    }

    private static func type(of annotation: Annotation, _ physical: PhysicalType, width: Int) -> SQLType? {
        let isBinary = physical == .byteArray || physical == .fixedLengthByteArray
        switch (annotation, physical) {
        case (.text, _) where isBinary: return .text
        case (.json, _) where isBinary: return .json
        case (.uuid, .fixedLengthByteArray) where width == 16: return .text
        case (.float16, .fixedLengthByteArray) where width == 2: return .double
        case (.interval, .fixedLengthByteArray) where width == 12: return .interval
        case (.date, .int32): return .date
        case (.small, .int32): return .integer
        case (.unsigned, .int32): return .bigint
        case (.unsigned, .int64): return .decimal(precision: 20, scale: 0)
        case (.time(let unit), _) where physical == (unit == .milliseconds ? .int32 : .int64): return .time
        case (.timestamp(_, let isUTC), .int64): return isUTC ? .timestamptz : .timestamp
        case (.decimal(let precision, let scale), _) where isBinary || physical == .int32 || physical == .int64:
            guard precision > SQLType.precisionLimit else { return .decimal(precision: precision, scale: scale) }
            return isBinary
                ? .decimal(precision: SQLType.precisionLimit, scale: min(scale, Self.wideScaleLimit)) : .double
        default: return nil
        }
    }
}
