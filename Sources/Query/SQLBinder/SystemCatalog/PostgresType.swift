package import Columns

/// A type of PostgreSQL, as the wire protocol and the system catalogs identify it.
package struct PostgresType: Hashable, Sendable {
    package let oid: UInt32

    /// The OID of an array of this type, or 0.
    package let arrayOID: UInt32

    /// The OID of an array's elements, or 0 if this type is not an array.
    package private(set) var elementOID: UInt32 = 0

    /// The name in `pg_type`, such as `int8` or `_text`.
    package let name: String

    /// The name that `format_type` returns, such as `bigint` or `text[]`.
    package let displayName: String

    /// The size of a value in bytes, which is negative if it varies.
    package let length: Int16

    /// The type as which Weir processes the values, or nil for a pseudo-type.
    package let sqlType: SQLType?
    let category: String

    private init(
        _ oid: UInt32,
        _ arrayOID: UInt32,
        _ name: String,
        _ length: Int16,
        _ category: String,
        _ sqlType: SQLType?,
        _ displayName: String? = nil
    ) {
        (self.oid, self.arrayOID, self.name, self.displayName) = (oid, arrayOID, name, displayName ?? name)
        (self.length, self.category, self.sqlType) = (length, category, sqlType)
    }

    package static let bool = Self(16, 1000, "bool", 1, "B", .boolean, "boolean")
    package static let bytea = Self(17, 1001, "bytea", -1, "U", .bytea)
    package static let char = Self(18, 1002, "char", 1, "S", .text, "\"char\"")
    package static let name = Self(19, 1003, "name", 64, "S", .text)
    package static let int8 = Self(20, 1016, "int8", 8, "N", .bigint, "bigint")
    package static let int2 = Self(21, 1005, "int2", 2, "N", .integer, "smallint")
    package static let int4 = Self(23, 1007, "int4", 4, "N", .integer, "integer")
    package static let text = Self(25, 1009, "text", -1, "S", .text)
    package static let oid = Self(26, 1028, "oid", 4, "N", .bigint)
    package static let json = Self(114, 199, "json", -1, "U", .json)
    package static let float4 = Self(700, 1021, "float4", 4, "N", .double, "real")
    package static let float8 = Self(701, 1022, "float8", 8, "N", .double, "double precision")
    package static let unknown = Self(705, 0, "unknown", -2, "X", nil)
    package static let bpchar = Self(1042, 1014, "bpchar", -1, "S", .text, "character")
    package static let varchar = Self(1043, 1015, "varchar", -1, "S", .text, "character varying")
    package static let date = Self(1082, 1182, "date", 4, "D", .date)
    package static let time = Self(1083, 1183, "time", 8, "D", .time, "time without time zone")
    package static let timestamp = Self(1114, 1115, "timestamp", 8, "D", .timestamp, "timestamp without time zone")
    package static let timestamptz = Self(1184, 1185, "timestamptz", 8, "D", .timestamptz, "timestamp with time zone")
    package static let interval = Self(1186, 1187, "interval", 16, "T", .interval)
    package static let numeric = Self(1700, 1231, "numeric", -1, "N", .decimal(precision: 38, scale: 20))
    package static let uuid = Self(2950, 2951, "uuid", 16, "U", .text)
    package static let jsonb = Self(3802, 3807, "jsonb", -1, "U", .json)
    static let oidvector = Self(30, 0, "oidvector", -1, "A", .list(.bigint))
    static let regproc = Self(24, 1008, "regproc", 4, "N", .bigint)
    static let regclass = Self(2205, 2210, "regclass", 4, "N", .bigint)
    static let regtype = Self(2206, 2211, "regtype", 4, "N", .bigint)
    static let regnamespace = Self(4089, 4090, "regnamespace", 4, "N", .bigint)
    static let regrole = Self(4096, 4097, "regrole", 4, "N", .bigint)

    static let scalars: [Self] = [
        .bool, .bytea, .char, .name, .int8, .int2, .int4, .regproc, .text, .oid, .json, .float4, .float8, .unknown,
        .bpchar, .varchar, .date, .time, .timestamp, .timestamptz, .interval, .numeric, .regclass, .regtype,
        Self(2249, 2287, "record", -1, "P", nil), Self(2278, 0, "void", 4, "P", nil),
        Self(2279, 0, "trigger", 4, "P", nil), .uuid, .jsonb, .regnamespace, .regrole, .oidvector,
    ]

    /// All types, with the arrays after their element types.
    package static let all: [Self] = Self.scalars + Self.scalars.compactMap(\.array)
    private static let byOID = Dictionary(uniqueKeysWithValues: Self.all.map { ($0.oid, $0) })

    package init?(oid: UInt32) {
        guard let type = Self.byOID[oid] else { return nil }
        self = type
    }

    /// Returns the type as which clients receive values: an array for a list of scalars, and JSON for other nesting.
    package init(_ type: SQLType) {
        switch type {
        case .boolean: self = .bool
        case .integer: self = .int4
        case .bigint: self = .int8
        case .double: self = .float8
        case .decimal: self = .numeric
        case .null, .text: self = .text
        case .bytea: self = .bytea
        case .date: self = .date
        case .time: self = .time
        case .timestamp: self = .timestamp
        case .timestamptz: self = .timestamptz
        case .interval: self = .interval
        case .list(let element) where !element.isNested: self = Self(element).array ?? .json
        case .json, .list, .structure, .map: self = .json
        }
    }

    /// Returns the type as which clients receive a stored column.
    package init(_ field: Field) {
        self = (field.type.isNested ? nil : field.narrow.first).flatMap { Self(marked: $0) } ?? Self(field.type)
    }

    init?(marked mark: NarrowType) {
        guard mark == .uuid || mark == .jsonb else { return nil }
        self = mark == .uuid ? .uuid : .jsonb
    }

    package var element: Self? { Self(oid: self.elementOID) }

    package var array: Self? {
        guard self.arrayOID != 0 else { return nil }
        let list = self.sqlType.map { SQLType.list($0) }
        var array = Self(self.arrayOID, 0, "_" + self.name, -1, "A", list, self.displayName + "[]")
        array.elementOID = self.oid
        return array
    }

    /// Returns the type modifier, which encodes the precision and scale of a decimal and is -1 for other types.
    package static func modifier(of type: SQLType) -> Int32 {
        switch type {
        case .decimal(let precision, let scale), .list(.decimal(let precision, let scale)):
            Int32(precision * 65_536 + scale + 4)
        default: -1
        }
    }
}
