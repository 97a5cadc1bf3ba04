package import FluentSyntax

/// A value of the language, as the reference interpreter holds it.
package indirect enum ReferenceValue {
    case `nil`
    case boolean(Bool)
    case integer(Int64)
    /// An integer beyond 64 bits, as decimal digits with an optional minus sign and no leading zeros.
    case longInteger(String)
    case float(Double)
    case string(Text)
    case symbol(Text)
    case keyword(Text)
    case list([ReferenceValue])
    /// Entries in insertion order, with distinct, normalised keys.
    case map([ReferenceEntry])
    /// Distinct, normalised elements in insertion order.
    case set([ReferenceValue])
    case function(ReferenceFunction)
    case builtin(Builtin)
    case regex(String)
}

package struct ReferenceEntry {
    package let key: ReferenceValue
    package let value: ReferenceValue

    package init(_ key: ReferenceValue, _ value: ReferenceValue) {
        self.key = key
        self.value = value
    }
}

/// A lambda and the scope in which it was defined.
package final class ReferenceFunction {
    /// The way in which the function is evaluated for its arguments.
    enum Body {
        case forms(parameters: [SyntaxNode], ArraySlice<SyntaxNode>, Scope)
        /// A Swift closure, for clients that evaluate bodies themselves and reuse only calls and builtins.
        case native(([ReferenceValue]) throws(EvaluationError) -> ReferenceValue)
    }

    let name: String
    /// The number of parameters, or nil if the function accepts any number of arguments.
    let parameterCount: Int?
    let body: Body

    init(name: String, parameters: [SyntaxNode], body: ArraySlice<SyntaxNode>, scope: Scope) {
        self.name = name
        self.parameterCount = parameters.count
        self.body = .forms(parameters: parameters, body, scope)
    }

    package init(
        name: String,
        parameterCount: Int?,
        body: @escaping ([ReferenceValue]) throws(EvaluationError) -> ReferenceValue
    ) {
        self.name = name
        self.parameterCount = parameterCount
        self.body = .native(body)
    }
}

/// A set of name bindings with an optional enclosing scope.
final class Scope {
    private var values: [String: ReferenceValue] = [:]
    private let parent: Scope?

    init(in parent: Scope?) {
        self.parent = parent
    }

    subscript(_ name: String) -> ReferenceValue? {
        self.values[name] ?? self.parent?[name]
    }

    func bind(_ name: String, to value: ReferenceValue) {
        self.values[name] = value
    }
}

extension ReferenceValue {
    package static func string(_ string: String) -> ReferenceValue { .string(Text(string)) }

    /// Whether the value is truthy.
    ///
    /// Only nil and false are not.
    package var isTrue: Bool {
        switch self {
        case .nil, .boolean(false): false
        default: true
        }
    }

    /// The name of the value's type, from ``TypeName``.
    package var typeName: String {
        switch self {
        case .nil: TypeName.nil
        case .boolean: TypeName.boolean
        case .integer: TypeName.integer
        case .longInteger: TypeName.longInteger
        case .float: TypeName.float
        case .string: TypeName.string
        case .symbol: TypeName.symbol
        case .keyword: TypeName.keyword
        case .list: TypeName.list
        case .map: TypeName.map
        case .set: TypeName.set
        case .function, .builtin: TypeName.function
        case .regex: TypeName.regex
        }
    }

    /// The elements of a traversable value.
    ///
    /// A map yields its entries as `[key value]`.
    package var elements: [ReferenceValue]? {
        switch self {
        case .nil: []
        case .list(let elements), .set(let elements): elements
        case .map(let entries): entries.map { .list([$0.key, $0.value]) }
        default: nil
        }
    }
}
