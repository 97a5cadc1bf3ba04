package import Columns

/// An identifier as it was written.
package struct Name: Sendable {
    package let text: String
    package let range: Range<Int>
    package let isQuoted: Bool

    package init(_ text: String, at range: Range<Int>, isQuoted: Bool = false) {
        self.text = text
        self.range = range
        self.isQuoted = isQuoted
    }

    /// The form in which names are compared.
    package var key: String { self.text.lowercased() }
}

/// A scalar expression as it was written.
package final class ExpressionSyntax: Sendable {
    package enum Kind: Sendable {
        case null
        case boolean(Bool)
        /// The digits of a number, with an optional sign, point and exponent.
        case number(String)
        case string(String)
        case parameter(String)
        /// A column, optionally preceded by its table and followed by JSON fields.
        case column([Name])
        indirect case star(StarSyntax)
        case and
        case or
        case not
        /// Left-associative operators of equal precedence, one between each pair of operands.
        case chain([String])
        /// A comparison, whose operator is `=`, `<>`, `<`, `<=`, `>` or `>=`.
        case compare(String)
        case isSame
        case isNull
        /// `IS TRUE` or `IS FALSE`.
        case isTruth(Bool)
        case between(isSymmetric: Bool)
        /// The tested value followed by the items.
        case inList
        /// `CASE`: the optional subject, pairs of a test and its result, and the default result.
        case conditional(hasSubject: Bool)
        case cast(SQLType, isLenient: Bool)
        /// A call whose arguments are the operands.
        indirect case call(CallSyntax)
        case row
        /// `value[index]` or `value.field`.
        case element
        case subquery(QuerySyntax)
        case exists(QuerySyntax)
        /// A comparison of the operand with `ANY` or `ALL` rows of a query.
        case quantified(String, QuerySyntax, isAll: Bool)
    }

    package let kind: Kind
    package let operands: [ExpressionSyntax]

    /// The text of the expression, whose indexes are positions in the whole SQL text.
    package let source: ArraySlice<UInt8>

    /// The number of levels of operators, with a long chain counted as ``SQLLimits/chainLength`` levels.
    let height: Int

    init(_ kind: Kind, _ operands: [ExpressionSyntax], source: ArraySlice<UInt8>) {
        var levels = 1
        if case .chain(let operators) = kind { levels = min(operators.count, SQLLimits.chainLength) }
        self.kind = kind
        self.operands = operands
        self.source = source
        self.height = operands.reduce(0) { max($0, $1.height) } + levels
    }

    package var range: Range<Int> { self.source.indices }
    package var text: String { String(decoding: self.source, as: UTF8.self) }
}

/// `*` or `table.*` with its modifiers.
package struct StarSyntax: Sendable {
    package var table: Name?

    /// The excluded columns, each optionally preceded by its table.
    package var excluded: [[Name]] = []
    package var replaced: [(name: Name, value: ExpressionSyntax)] = []
}

/// The name and modifiers of a function call.
package struct CallSyntax: Sendable {
    package let name: Name
    package var isDistinct = false
    package var order: [OrderSyntax] = []

    /// Whether the ordering was written as `WITHIN GROUP (ORDER BY …)`.
    package var isWithinGroup = false
    package var filter: ExpressionSyntax?
    package var ignoresNulls = false
    package var window: WindowSyntax?
}

/// One key of `ORDER BY`.
package struct OrderSyntax: Sendable {
    /// The key, or nil for `ORDER BY ALL`.
    package let expression: ExpressionSyntax?
    package var isDescending = false
    package var areNullsFirst: Bool?
}

/// The window of an `OVER` or `WINDOW` clause.
package struct WindowSyntax: Sendable {
    /// The named window that this one extends.
    package var parent: Name?
    package var partition: [ExpressionSyntax] = []
    package var order: [OrderSyntax] = []
    package var frame: FrameSyntax?
}

/// The frame of a window.
package struct FrameSyntax: Sendable {
    package enum Unit: String, Sendable {
        case rows
        case range
        case groups
    }

    /// One end of a frame, in which a nil distance means `UNBOUNDED`.
    package enum Bound: Sendable {
        case preceding(ExpressionSyntax?)
        case currentRow
        case following(ExpressionSyntax?)
    }

    package let unit: Unit
    package let start: Bound
    package let end: Bound
    package let range: Range<Int>
}
