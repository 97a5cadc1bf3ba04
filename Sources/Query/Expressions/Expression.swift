package import Columns

/// A typed scalar expression.
///
/// Every conversion is explicit, so the operands of an operation have the types that its kernel expects. Equality
/// ignores the source range.
package struct Expression: Hashable, Sendable {
    package enum Kind: Hashable, Sendable {
        /// A column reference: a column ID in a logical plan, or an index into the input batch in a physical stage.
        case column(Int)
        case literal(Scalar)
        /// A conjunction of two or more arguments.
        ///
        /// Evaluation short-circuits: an argument that can fail is evaluated only for rows that are still undecided.
        /// The same applies to `or`, `conditional` and `coalesce`.
        case and
        case or
        case not
        /// A comparison of two arguments of the same type.
        case compare(Comparison)
        /// `IS NOT DISTINCT FROM`, for two arguments of the same type.
        case isSame
        case isNull
        /// Whether the first argument equals any of the others, which are literals of its type.
        case inList
        /// `CASE`: pairs of a condition and its result, followed by the default result.
        case conditional
        case coalesce
        case arithmetic(Arithmetic)
        /// A conversion to the expression's type, which yields NULL instead of an error if `isLenient` is set.
        case cast(isLenient: Bool)
        /// A call of the scalar function with this canonical name.
        case call(String)
        /// A call of a user-defined function.
        case external(ExternalFunction)
    }

    package enum Comparison: String, Hashable, Sendable {
        case equal = "="
        case notEqual = "<>"
        case less = "<"
        case lessOrEqual = "<="
        case greater = ">"
        case greaterOrEqual = ">="

        /// The comparison that gives the same result for swapped operands.
        package var mirrored: Comparison {
            switch self {
            case .equal, .notEqual: self
            case .less: .greater
            case .lessOrEqual: .greaterOrEqual
            case .greater: .less
            case .greaterOrEqual: .lessOrEqual
            }
        }

        package var negated: Comparison {
            switch self {
            case .equal: .notEqual
            case .notEqual: .equal
            case .less: .greaterOrEqual
            case .lessOrEqual: .greater
            case .greater: .lessOrEqual
            case .greaterOrEqual: .less
            }
        }
    }

    package enum Arithmetic: String, Hashable, Sendable {
        case add = "+"
        case subtract = "-"
        case multiply = "*"
        case divide = "/"
        case remainder = "%"
    }

    package var kind: Kind
    package var arguments: [Expression]
    package var type: SQLType

    /// The byte range of the expression in the SQL text, if any.
    package var range: Range<Int>?

    /// The details are rare and are stored indirectly, because recursive passes keep many expressions on the stack.
    private indirect enum Details: Sendable {
        case boxed(TypeDetails, ExternalFunction?)
    }

    private var storedDetails: Details?

    /// The rest of the type, which equality also ignores.
    package var details: TypeDetails {
        get { if case .boxed(let details, _) = self.storedDetails { details } else { TypeDetails() } }
        set { self.store(newValue, self.observer) }
    }

    /// A function that sees the computed values and returns them unchanged.
    ///
    /// Equality and the optimiser ignore it, so a plan is the same with and without it.
    package var observer: ExternalFunction? {
        get { if case .boxed(_, let observer) = self.storedDetails { observer } else { nil } }
        set { self.store(self.details, newValue) }
    }

    private mutating func store(_ details: TypeDetails, _ observer: ExternalFunction?) {
        self.storedDetails = details == TypeDetails() && observer == nil ? nil : .boxed(details, observer)
    }

    package var narrow: [NarrowType] { self.details.narrow }
    package var modifier: TypeModifier? { self.details.modifier }

    package init(_ kind: Kind, _ arguments: [Expression] = [], type: SQLType, at range: Range<Int>? = nil) {
        self.kind = kind
        self.arguments = arguments
        self.type = type
        self.range = range
    }

    package static func == (left: Expression, right: Expression) -> Bool {
        left.kind == right.kind && left.type == right.type && left.arguments == right.arguments
    }

    package func hash(into hasher: inout Hasher) {
        hasher.combine(self.kind)
        hasher.combine(self.arguments)
    }
}

extension Expression {
    package static let always = Expression.literal(.boolean(true), .boolean)
    package static let never = Expression.literal(.boolean(false), .boolean)

    package static func column(_ id: Int, _ type: SQLType) -> Expression { Expression(.column(id), type: type) }

    package static func literal(_ value: Scalar, _ type: SQLType) -> Expression {
        Expression(.literal(value), type: type)
    }

    /// Returns the conjunction of any number of conditions.
    package static func all(_ conditions: [Expression]) -> Expression {
        conditions.count > 1 ? Expression(.and, conditions, type: .boolean) : conditions.first ?? .always
    }

    /// Returns the disjunction of any number of conditions.
    package static func any(_ conditions: [Expression]) -> Expression {
        conditions.count > 1 ? Expression(.or, conditions, type: .boolean) : conditions.first ?? .never
    }

    package func with(_ details: TypeDetails) -> Expression {
        var copy = self
        copy.details = details
        return copy
    }

    package var negated: Expression { Expression(.not, [self], type: .boolean) }
    package var isNullTest: Expression { Expression(.isNull, [self], type: .boolean) }

    // Inlining these properties crashes the Swift 6.3 optimiser in some callers.
    @inline(never) package var columnID: Int? { if case .column(let id) = self.kind { id } else { nil } }
    @inline(never) package var literalValue: Scalar? { if case .literal(let value) = self.kind { value } else { nil } }

    /// The operands of the top-level `AND`, or the expression itself if it is not a conjunction.
    package var conjuncts: [Expression] {
        self.kind == .and ? self.arguments.flatMap(\.conjuncts) : self == .always ? [] : [self]
    }

    /// The columns that the expression reads.
    package var columnIDs: Set<Int> {
        var ids: Set<Int> = []
        self.addColumnIDs(to: &ids)
        return ids
    }

    package func addColumnIDs(to ids: inout Set<Int>) {
        if case .column(let id) = self.kind { ids.insert(id) }
        for argument in self.arguments { argument.addColumnIDs(to: &ids) }
    }

    /// Whether this expression or any part of it satisfies the predicate.
    package func contains(where predicate: (Expression) -> Bool) -> Bool {
        predicate(self) || self.arguments.contains { $0.contains(where: predicate) }
    }

    /// Replaces each column for which `replacement` returns an expression.
    package func replacingColumns(_ replacement: (Int, SQLType) -> Expression?) -> Expression {
        var copy = self
        if case .column(let id) = self.kind {
            copy = replacement(id, self.type) ?? self
            if let observer = self.observer { copy.observer = observer }
            return copy
        }
        copy.arguments = self.arguments.map { $0.replacingColumns(replacement) }
        return copy
    }
}
