package import FluentSyntax

/// An aggregate whose partial states can be merged in any order.
package enum AggregateKind: String, CaseIterable, Hashable, Sendable {
    case sum
    case count
    case min
    case max
    case mean
    case countDistinct = "count-distinct"

    init?(_ builtin: Builtin) {
        switch builtin {
        case .sum: self = .sum
        case .count: self = .count
        case .min: self = .min
        case .max: self = .max
        case .mean: self = .mean
        case .countDistinct: self = .countDistinct
        default: return nil
        }
    }

    /// Whether the aggregate accepts values of any type, and so cannot fail.
    var neverFails: Bool {
        switch self {
        case .count, .countDistinct: true
        case .sum, .min, .max, .mean: false
        }
    }
}

/// One aggregate over the values of a key.
package struct AggregateCall: Sendable {
    package let kind: AggregateKind

    /// A function that is applied to each value before aggregation, or nil to use the value itself.
    ///
    /// The function has one parameter and no side effects. If the function or the aggregate fails, the error is stored
    /// as the partial state. The reduce function then fails for that key with the same error as it would without
    /// partial aggregation.
    package let input: Closure?

    /// The source range of the call, at which its errors are reported.
    package let range: SourceRange

    /// Whether the engine keeps a partial state for the aggregate.
    ///
    /// Otherwise it is computed from the raw values.
    package var hasPartialState: Bool { self.input == nil && self.kind != .countDistinct }

    package init(kind: AggregateKind, input: Closure?, range: SourceRange) {
        self.kind = kind
        self.input = input
        self.range = range
    }
}

/// The reduce function of a job, ready to be compiled.
package enum ReduceFunction: Sendable {
    /// A function of the key and the sequence of its values.
    case general(Closure)
    case aggregates(AggregateReduce)
}

/// A reduce function that reads its values only through aggregates.
package struct AggregateReduce: Sendable {
    /// The distinct aggregates in order of first use.
    ///
    /// There is at least one.
    package let aggregates: [AggregateCall]

    /// A function that takes the key and the result of each aggregate.
    package let closure: Closure

    /// The original reduce function, which takes the key and its values.
    ///
    /// It is used when the engine has the raw values.
    package let whole: Closure

    package init(aggregates: [AggregateCall], closure: Closure, whole: Closure) {
        precondition(
            closure.lambda.parameters.count == aggregates.count + 1,
            "the reduce must have one parameter for each aggregate"
        )
        self.aggregates = aggregates
        self.closure = closure
        self.whole = whole
    }
}

/// The function that combines the values of each key before the shuffle.
package enum CombineFunction: Sendable {
    /// Computes partial aggregate states, which are shuffled instead of the values.
    case partialStates([AggregateCall])
    /// Combines several values into one with `sum`, `min`, `max`, `first` or `last`.
    case builtin(Builtin)
    /// Combines a list of values into one with a user function.
    case closure(Closure)
}

/// The data that is sent with each key through a shuffle.
package enum ShufflePayload: Sendable {
    /// The values that the map function emitted, or the combiner's results.
    case values
    /// One partial state for each aggregate of the reduce function, in the same order.
    case partialStates([AggregateCall])
}
