internal import Columns

/// The type of a column in PostgreSQL, and the type that its values have in Weir.
struct PostgresType: Hashable, Sendable {
    /// A type as the server identifies it.
    struct Reference: Hashable, Sendable {
        let oid: UInt32

        /// The encoded length or precision, or -1.
        var modifier: Int32 = -1
    }

    /// The OIDs of the built-in types that are treated specially.
    enum Builtin: UInt32 {
        case boolean = 16, bytea
        case bigint = 20, smallint
        case integer = 23
        case text = 25, oid
        case json = 114
        case real = 700, double
        case character = 1042, varchar
        case date = 1082, time
        case timestamp = 1114
        case timestamptz = 1184
        case interval = 1186
        case numeric = 1700
        case uuid = 2950
        case jsonb = 3802
    }

    /// The maximum number of an array's dimensions in PostgreSQL.
    static let dimensionLimit = 6

    /// The scale of a `numeric` column that declares none.
    static let defaultScale = 18

    /// The name in SQL syntax, such as `numeric(10,2)[]`.
    let name: String
    let declared: Reference

    /// The type of the values or of an array's elements, without any domains.
    let base: Reference

    /// The number of an array's dimensions, or 0 for any other type.
    var dimensions = 0

    /// The name of the base type in the catalogue.
    var baseName: String = ""

    /// The labels of an enum in their order, or nil for any other type.
    var labels: [String]?

    var isCaseless: Bool { self.baseName == "citext" }

    /// Whether the server prints all equal values alike, although the type is not one that Weir has.
    var hasCanonicalText: Bool { Self.canonicalTypes.contains(self.baseName) }

    private static let canonicalTypes: Set<String> = [
        "inet", "cidr", "macaddr", "macaddr8", "money", "bit", "varbit", "ltree", "pg_lsn", "int4range", "int8range",
        "daterange", "tsrange", "tstzrange",
    ]

    var builtin: Builtin? { Builtin(rawValue: self.base.oid) }

    var sqlType: SQLType { self.sqlType(of: self.scalarType) }

    var scalarType: SQLType {
        switch self.builtin {
        case .boolean: .boolean
        case .bytea: .bytea
        case .smallint, .integer: .integer
        case .bigint, .oid: .bigint
        case .json, .jsonb: .json
        case .real, .double: .double
        case .date: .date
        case .time: .time
        case .timestamp: .timestamp
        case .timestamptz: .timestamptz
        case .interval: .interval
        case .numeric: self.decimal.type
        case .text, .character, .varchar, .uuid, nil: .text
        }
    }

    /// Whether the type is a `numeric` that can have more digits than a decimal.
    var isWideNumeric: Bool { self.builtin == .numeric && self.decimal.isWide }

    /// Returns the type of the column if its values, or the elements of its arrays, have the given type.
    func sqlType(of scalar: SQLType) -> SQLType { (0..<self.dimensions).reduce(scalar) { type, _ in .list(type) } }

    private var decimal: (type: SQLType, isWide: Bool) {
        guard self.base.modifier >= 4 else {
            return (.decimal(precision: SQLType.precisionLimit, scale: Self.defaultScale), true)
        }
        // The scale is a signed number of 11 bits, and may exceed the precision.
        let bits = Int(self.base.modifier) - 4
        let scale = (bits & 0x7FF ^ 0x400) - 0x400
        let precision = max(bits >> 16 - min(scale, 0), scale, 1)
        guard precision > SQLType.precisionLimit else {
            return (.decimal(precision: precision, scale: max(scale, 0)), false)
        }
        return (.decimal(precision: SQLType.precisionLimit, scale: min(max(scale, 0), Self.defaultScale)), true)
    }

    /// Returns whether a column of this type may be declared with another type.
    ///
    /// Single values can still fail to convert.
    func isReadable(as type: SQLType) -> Bool {
        var target = type
        while case .list(let element) = target, self.dimensions > 0 { target = element }
        guard self.dimensions == 0 || type.isList else { return type == .text || type == .json }
        return switch self.scalarType {
        case target, .text, .json: true
        case _ where target == .text: true
        case .date, .timestamp, .timestamptz: target == .timestamp || target == .timestamptz
        default: self.scalarType.isNumeric && target.isNumeric
        }
    }
}
