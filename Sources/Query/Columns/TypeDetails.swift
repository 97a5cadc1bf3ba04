/// The parts of a value's type that its ``SQLType`` does not express, because they do not affect its storage.
package struct TypeDetails: Equatable, Sendable {
    /// The operation that has determined a type, which decides about the warnings for lost fractions.
    package enum Origin: Sendable {
        case datePart, quotient
        /// A cast, which shows that an integer or text is wanted.
        case cast
    }

    /// The modifier of the value, or of the elements of a list.
    package var modifier: TypeModifier?

    /// The narrow types that a cast or a table's definition declares.
    package var narrow: [NarrowType] = []

    /// The known shape of a JSON value.
    package var nested: NestedType?
    package var origin: Origin?

    package init(modifier: TypeModifier? = nil, narrow: [NarrowType] = [], nested: NestedType? = nil) {
        (self.modifier, self.narrow, self.nested) = (modifier, narrow, nested)
    }
}

/// A property of a declared type that changes how its values are converted or compared.
package enum TypeModifier: Hashable, Sendable {
    /// `NUMERIC` without a precision.
    case plainNumeric
    /// `VARCHAR(n)`, or `CHAR(n)`, whose trailing spaces are insignificant and are not stored.
    case length(Int, isPadded: Bool)
    case secondPlaces(Int)
    case uuid
    /// A UUID of a database, which literals match in every dialect.
    case providedUUID
    /// A number of a database, which only text holds exactly.
    case providedNumber
    /// A value of a database, such as an enum, whose order differs from that of its text.
    case label(TextRules)
    /// A value of a database, such as `citext` or a range, whose equality and functions also differ from those of text.
    case opaque(TextRules)
    case jsonb

    /// Creates the modifier that a connector or a materialized view has recorded as a narrow type.
    package init?(mark: NarrowType?, rules: TextRules = .unknown) {
        switch mark {
        case .uuid: self = .providedUUID
        case .padded: self = .length(.max, isPadded: true)
        case .label: self = .label(rules)
        case .opaque: self = .opaque(rules)
        case .jsonb: self = .jsonb
        default: return nil
        }
    }

    /// The rules of a database's value that is processed as text, or nil for any other value.
    package var textRules: TextRules? {
        switch self {
        case .label(let rules), .opaque(let rules): rules
        default: nil
        }
    }

    package var mark: NarrowType? {
        switch self {
        case .uuid, .providedUUID: .uuid
        case .length(_, isPadded: true): .padded
        case .label: .label
        case .opaque: .opaque
        case .jsonb: .jsonb
        default: nil
        }
    }
}
