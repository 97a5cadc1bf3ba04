/// A value that exists outside a virtual machine, such as a literal, a value captured by a lambda, or a result.
package indirect enum Constant: Hashable, Sendable {
    case `nil`
    case boolean(Bool)
    case integer(Int64)
    /// An integer wider than 64 bits, as decimal digits with an optional minus sign and no leading zeros.
    case longInteger(String)
    case float(Double)
    case string([UInt8])
    case symbol(String)
    case keyword(String)
    case regex(String)
    case list([Constant])
    /// A map with distinct keys, in insertion order.
    case map([ConstantEntry])
    /// A set of distinct values, in insertion order.
    case set([Constant])
    /// A builtin used as a value, such as `sum` in `:combiner sum`.
    case builtin(Builtin)
    case function(Closure)
    /// A source or sink: `(distributed-files "…" :format 'csv)`.
    case connector(ConnectorCall)
}

package struct ConstantEntry: Hashable, Sendable {
    package let key: Constant
    package let value: Constant

    package init(_ key: Constant, _ value: Constant) {
        self.key = key
        self.value = value
    }
}

/// A lambda together with the values that it needs in order to run in another process.
package struct Closure: Hashable, Sendable {
    package let lambda: Lambda
    /// The values of `lambda.captured`, in the same order.
    package let captured: [Constant]
    /// Every global that the lambda refers to, directly or through the functions that it calls.
    package let globals: [String: Constant]

    package init(lambda: Lambda, captured: [Constant], globals: [String: Constant]) {
        self.lambda = lambda
        self.captured = captured
        self.globals = globals
    }

    /// Returns whether two closures come from the same source location and captured equal values.
    package static func == (left: Closure, right: Closure) -> Bool {
        left.lambda.range == right.lambda.range && left.captured == right.captured
    }

    package func hash(into hasher: inout Hasher) {
        hasher.combine(self.lambda.range)
        hasher.combine(self.captured)
    }
}

/// A call of a source or sink constructor, with its arguments evaluated.
package struct ConnectorCall: Hashable, Sendable {
    /// The constructor's name as written, such as `distributed-files` or `stdout`.
    package let name: String
    package let arguments: [Constant]
    package let options: [ConnectorOption]
    package let range: SourceRange

    package init(name: String, arguments: [Constant], options: [ConnectorOption], range: SourceRange) {
        self.name = name
        self.arguments = arguments
        self.options = options
        self.range = range
    }
}

package struct ConnectorOption: Hashable, Sendable {
    package let name: String
    package let value: Constant

    package init(name: String, value: Constant) {
        self.name = name
        self.value = value
    }
}
