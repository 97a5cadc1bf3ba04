/// A type that queries process as a wider ``SQLType``, but that Parquet output preserves.
///
/// A column has one for each scalar type inside its type, in depth-first order, or none if all are ``wide``. The raw
/// values are sent to workers.
package enum NarrowType: UInt8, Hashable, Sendable {
    /// The ``SQLType`` itself.
    case wide
    case tinyint, smallint, utinyint, usmallint, uinteger, ubigint, uuid
    /// A double that is declared as `REAL`, and is rounded only if it is written to Parquet.
    case real
    /// A double that is declared as `FLOAT`, whose size differs between systems, so it keeps the size of its source.
    case float
    /// A double that was widened from a 32-bit float, and is printed and compared as one.
    case widenedFloat
    /// `CHAR(n)`, `jsonb`, and text that a database sorts in another order, which only the binder distinguishes.
    case padded, jsonb, label
    /// The text of a database's value that has its own equality and functions, such as `citext` or a range.
    case opaque

    /// The values of an integer type.
    package var range: ClosedRange<Int128>? {
        switch self {
        case .tinyint: -128...127
        case .smallint: -32_768...32_767
        case .utinyint: 0...255
        case .usmallint: 0...65_535
        case .uinteger: 0...Int128(UInt32.max)
        case .ubigint: 0...Int128(UInt64.max)
        default: nil
        }
    }

    /// The type as which queries process the values.
    package var widened: SQLType? {
        switch self {
        case .wide, .padded, .jsonb, .label, .opaque: nil
        case .tinyint, .smallint, .utinyint, .usmallint: .integer
        case .uinteger: .bigint
        case .ubigint: .decimal(precision: 20, scale: 0)
        case .uuid: .text
        case .real, .float, .widenedFloat: .double
        }
    }

    /// Returns a type that holds the values of both types.
    package func common(_ other: NarrowType) -> NarrowType {
        guard self != other else { return self }
        guard self.widened == .integer, other.widened == .integer else { return .wide }
        let pair = [self, other]
        return !pair.contains(.usmallint) ? .smallint : pair.contains(.utinyint) ? .usmallint : .wide
    }
}

extension SQLType {
    /// The types inside this type that contain no others, in depth-first order.
    package var leaves: [SQLType] { self.children.isEmpty ? [self] : self.children.flatMap(\.leaves) }
}

extension [NarrowType] {
    /// Returns exactly one narrow type for each leaf of a type, replacing those that do not apply to it.
    package func fitted(to type: SQLType) -> [NarrowType] {
        let leaves = type.leaves
        guard leaves.count == self.count else { return leaves.map { _ in .wide } }
        return zip(self, leaves).map { $0.widened == $1 ? $0 : .wide }
    }

    /// Returns the types of a value after this declaration, which does not widen a 32-bit float unless it is `DOUBLE`.
    package func applied(to found: [NarrowType]) -> [NarrowType] {
        guard self.count == found.count else { return self.isEmpty ? found : self }
        return zip(self, found).map { $0.widened == .double && $1 == .widenedFloat ? $1 : $0 }
    }

    /// These types, or none if all of them are wide.
    package var unlessWide: [NarrowType] { self.allSatisfy { $0 == .wide } ? [] : self }
}
