package import FluentSyntax

/// A stage of a stream between the source and the window or sink.
package struct StreamStage: Sendable {
    package enum Operation: Sendable {
        /// Forwards every record unchanged.
        case pass
        /// Drops a record if an earlier record had the same key and their event times differ by less than `within`
        /// milliseconds.
        case deduplicate(within: Int64)
        case process(ProcessFunctions)
        /// Joins two sides.
        ///
        /// Each input is a pair of a Boolean (true for the right side) and the record.
        case join(StreamJoin)

        case pattern(StreamPattern)

        /// Whether records wait for the watermark, and are processed in the order of their event times.
        package var isOrdered: Bool {
            switch self {
            case .process(let functions): functions.isOrdered
            case .pattern: true
            case .pass, .deduplicate, .join: false
            }
        }

        /// The functions of a stage that emits records of its own.
        var emittingFunctions: [Closure] {
            switch self {
            case .process(let functions): [functions.onEvent] + (functions.onTimer.map { [$0] } ?? [])
            case .pattern(let pattern): pattern.clauses.map(\.condition) + [pattern.result]
            case .pass, .deduplicate, .join: []
            }
        }
    }

    package let operation: Operation

    /// Whether records are partitioned by key for this stage.
    ///
    /// Otherwise they stay in the subtask that produced them.
    package let isKeyed: Bool

    /// The name of the stage in checkpoints, which is unique within the stream, or nil if the stage has no state.
    package let operatorID: String?

    /// A description of the stage's state layout.
    ///
    /// A stage can restore state only from a stage with the same shape.
    package let shape: String

    /// The function applied to the stage's output.
    ///
    /// Like ``StreamDefinition/map``, it emits a key and ``columnCount`` values.
    package let map: Closure
    package let columnCount: Int

    /// The source range of the stage.
    package let range: SourceRange

    /// The policy for records whose key is nil.
    package let nilKeys: NilKeyPolicy

    package init(
        _ operation: Operation,
        isKeyed: Bool,
        operatorID: String?,
        shape: String,
        map: (closure: Closure, columnCount: Int),
        range: SourceRange,
        nilKeys: NilKeyPolicy = .match
    ) {
        self.nilKeys = nilKeys
        self.operation = operation
        self.isKeyed = isKeyed
        self.operatorID = operatorID
        self.shape = shape
        self.map = map.closure
        self.columnCount = map.columnCount
        self.range = range
    }

    func with(_ operation: Operation, map: Closure) -> StreamStage {
        StreamStage(
            operation,
            isKeyed: self.isKeyed,
            operatorID: self.operatorID,
            shape: self.shape,
            map: (map, self.columnCount),
            range: self.range,
            nilKeys: self.nilKeys
        )
    }
}

/// The value of `:nil-key`, which determines how `deduplicate` and `join` treat a record whose key is nil or contains
/// nil.
package enum NilKeyPolicy: Sendable {
    /// Nil is treated like any other key.
    case match
    /// The record is forwarded without being matched against other records.
    ///
    /// A join calls its function with nil for the other side. This is the default of `deduplicate`.
    case pass
    /// The default of `join`, which writes only matches.
    case drop
}

extension Closure {
    package func addingUnusedParameter(named name: String) -> Closure {
        let parameters = self.lambda.parameters + [Variable(id: self.largestVariableID + 1, name: name)]
        let lambda = self.lambda.with(parameters: parameters, body: self.lambda.body)
        return Closure(lambda: lambda, captured: self.captured, globals: self.globals)
    }
}

/// The functions that a `process` stage calls for each key's records and timers.
package struct ProcessFunctions: Sendable {
    /// The event handler, which takes the record and emits records with a nil key.
    package let onEvent: Closure

    /// The timer handler, which takes the scheduled time and, optionally, the timer's name.
    package let onTimer: Closure?

    /// The time to live of a key's state, in event-time milliseconds since the last write, or nil if state never
    /// expires.
    package let timeToLive: Int64?

    /// Whether the stage has `:order 'time`.
    package let isOrdered: Bool

    package init(onEvent: Closure, onTimer: Closure?, timeToLive: Int64?, isOrdered: Bool = false) {
        self.isOrdered = isOrdered
        self.onEvent = onEvent
        self.onTimer = onTimer
        self.timeToLive = timeToLive
    }
}
