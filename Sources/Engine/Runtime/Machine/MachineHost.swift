package import FluentSyntax

/// The interface between a register machine and the code that embeds it.
///
/// A lambda can access the outside world only through the host.
///
/// A machine is generic over its host, so that `emit` in a job's lambda compiles to a direct call. Values passed to the
/// host are valid only until the call returns, so the host must copy anything that it retains.
package protocol MachineHost: ~Copyable {
    /// A cursor through which the machine may directly append pairs with a short text key and a scalar value, or nil if
    /// ``emit(key:value:)`` must receive all pairs.
    ///
    /// The property is read once, and the cursor must remain valid for the lifetime of the host.
    var pairCursor: PairCursorReference? { get }

    /// Returns whether the host's last error signals a suspension of the machine rather than a real failure.
    ///
    /// If so, ``Machine/runToEnd()`` later retries the interrupted instruction.
    mutating func isSuspending(after code: EvaluationError.Code) -> Bool

    /// Receives one emitted pair.
    mutating func emit(key: Value, value: Value) throws(EvaluationError)

    /// Returns the next element of a host-supplied `.stream` value, or nil at the end of the stream.
    ///
    /// Strings and collections are allocated in `arena`.
    mutating func next(of stream: Int, in arena: inout Arena) throws(EvaluationError) -> Value?

    /// Rewinds a stream to its first value.
    ///
    /// This is needed because a lambda may traverse `values` more than once.
    mutating func rewind(_ stream: Int) throws(EvaluationError)

    /// Spills the distinct keys of a stream to free memory, or returns false if the host cannot store them.
    ///
    /// `isFirst` is true for the first spill of a `count-distinct`.
    mutating func spill(distinct keys: borrowing EncodedKeySet, isFirst: Bool) throws(EvaluationError) -> Bool

    /// Returns the number of distinct keys that ``spill(distinct:isFirst:)`` has received since the count started.
    mutating func countSpilledKeys() throws(EvaluationError) -> Int64

    /// Spills elements of a list to free memory, appending them to `stream`, or to a new stream if that is nil.
    ///
    /// After ``rewind(_:)``, the stream delivers all of them. Returns the stream's number, which is positive. Returns
    /// nil and stores nothing if the host cannot store them.
    mutating func keep(_ elements: Elements, in stream: Int?) throws(EvaluationError) -> Int?

    /// Performs a builtin that interacts with the outside world: `println`, logging, `alert`, `now`, `uuid`, `param`
    /// and the job builtins.
    mutating func perform(
        _ builtin: Builtin,
        _ arguments: UnsafeBufferPointer<Value>,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value

    /// Performs an actor operation on the fast path, if it can succeed without waiting.
    ///
    /// A nil result means that nothing was done, and the machine then calls ``perform(_:_:at:in:)`` instead.
    mutating func performDirectly(_ operation: ActorOperation, _ arguments: Elements, in arena: inout Arena) -> Value?

    /// Returns the result of `get` on a handle if it is available immediately.
    ///
    /// If this returns nil, the machine calls ``perform(_:_:at:in:)`` instead.
    mutating func localValue(of key: Value, in handle: Value, arena: inout Arena) -> Value?

    /// Creates a `.handle` for the source or sink that an expression describes.
    mutating func makeConnector(
        _ call: ConnectorEvaluation,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value

    /// Creates a `.handle` for a call of a job with parameters, whose options are in the order of its form.
    mutating func makeJob(
        _ name: String,
        arguments: Constant,
        options: [Constant],
        at range: SourceRange
    ) throws(EvaluationError) -> Value

    /// Returns the serialisable constant that represents this handle when a lambda that captures it is sent to workers,
    /// or nil if the handle cannot be sent.
    func constant(ofHandle handle: Int) -> Constant?

    /// Starts a transaction, which makes subsequent store operations atomic.
    ///
    /// `limit` is the retry timeout, in milliseconds or as a duration. It may also be a distributed map or nil.
    mutating func beginTransaction(_ limit: Value, for builtin: Builtin, at range: SourceRange) throws(EvaluationError)

    /// Commits the transaction.
    ///
    /// Returns true if it committed, or false if the host expects a retry.
    mutating func endTransaction(at range: SourceRange) throws(EvaluationError) -> Bool

    /// Ends a transaction that raised an error, and returns whether the host expects a retry.
    ///
    /// The error is propagated only if the reads that preceded it are still valid, because stale data may have caused
    /// it.
    mutating func failTransaction(_ error: EvaluationError) throws(EvaluationError) -> Bool
}

/// A source or sink constructor whose arguments have been evaluated.
package struct ConnectorEvaluation {
    package let name: String
    package let optionNames: [String]
    /// The arguments, followed by one value for each option.
    package let values: Elements

    package var arguments: [Value] {
        (0..<(self.values.count - self.optionNames.count)).map { self.values[$0] }
    }

    package var options: [(name: String, value: Value)] {
        let first = self.values.count - self.optionNames.count
        return self.optionNames.enumerated().map { ($0.element, self.values[first + $0.offset]) }
    }
}

/// The address of a host's ``PairCursor``.
@unsafe
package struct PairCursorReference {
    let cursor: UnsafeMutablePointer<PairCursor>

    init(_ cursor: UnsafeMutablePointer<PairCursor>) {
        unsafe self.cursor = cursor
    }
}

extension MachineHost where Self: ~Copyable {
    package mutating func localValue(of key: Value, in handle: Value, arena: inout Arena) -> Value? { nil }

    package mutating func performDirectly(
        _ operation: ActorOperation,
        _ arguments: Elements,
        in arena: inout Arena
    ) -> Value? { nil }

    package var pairCursor: PairCursorReference? { nil }

    package mutating func isSuspending(after code: EvaluationError.Code) -> Bool { false }

    // Most hosts supply no streams.
    package mutating func next(of stream: Int, in arena: inout Arena) throws(EvaluationError) -> Value? { nil }

    package mutating func rewind(_ stream: Int) throws(EvaluationError) {}

    package mutating func spill(
        distinct keys: borrowing EncodedKeySet,
        isFirst: Bool
    ) throws(EvaluationError) -> Bool { false }

    package mutating func countSpilledKeys() throws(EvaluationError) -> Int64 { 0 }

    package mutating func keep(_ elements: Elements, in stream: Int?) throws(EvaluationError) -> Int? { nil }

    /// Rejects the call, because builtins that interact with the outside world are not available in a job's functions.
    package mutating func perform(
        _ builtin: Builtin,
        _ arguments: UnsafeBufferPointer<Value>,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        throw unsafe EvaluationError.refusing(builtin, arguments, at: range)
    }

    package mutating func makeConnector(
        _ call: ConnectorEvaluation,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        throw EvaluationError(.host(message: "\(call.name) cannot be used inside a job's function"), at: range)
    }

    package mutating func makeJob(
        _ name: String,
        arguments: Constant,
        options: [Constant],
        at range: SourceRange
    ) throws(EvaluationError) -> Value {
        throw EvaluationError(.host(message: "the job \(name) can be called only at the top level"), at: range)
    }

    package func constant(ofHandle handle: Int) -> Constant? { nil }

    package mutating func beginTransaction(
        _ limit: Value,
        for builtin: Builtin,
        at range: SourceRange
    ) throws(EvaluationError) {
        throw EvaluationError(.host(message: "\(builtin.name) cannot be used inside a job's function"), at: range)
    }

    package mutating func endTransaction(at range: SourceRange) throws(EvaluationError) -> Bool { true }

    package mutating func failTransaction(_ error: EvaluationError) throws(EvaluationError) -> Bool { false }
}

extension EvaluationError {
    /// Returns the error for a builtin that is not available in a job's function.
    static func refusing(
        _ builtin: Builtin,
        _ arguments: UnsafeBufferPointer<Value>,
        at range: SourceRange
    ) -> EvaluationError {
        guard builtin != .incrementJobCounter, !builtin.isLog else {
            let place: String =
                "in accumulate, in a query, or in the batch steps of a dataflow, including a lookup side"
            return EvaluationError(.mistake("\(builtin.name) cannot be used \(place)"), at: range)
        }
        guard builtin == .param, let name = unsafe arguments.first, name.isText else {
            return EvaluationError(.host(message: "\(builtin.name) cannot be used inside a job's function"), at: range)
        }
        // The planner has already substituted any parameter whose name and default are constants.
        guard arguments.count == 1 else {
            let message =
                "inside a job's function, the default value of param must be a constant; define the parameter at the "
                + "top level"
            return EvaluationError(.host(message: message), at: range)
        }
        return EvaluationError(.unsetParameter(name: name.text.string), at: range)
    }
}
