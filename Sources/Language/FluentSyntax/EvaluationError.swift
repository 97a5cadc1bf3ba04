/// An error that occurs when an expression is evaluated.
///
/// Every implementation of the language must raise the same error: two evaluations agree if their `code` and `range`
/// are equal.
package struct EvaluationError: Error, Hashable, Sendable {
    package enum Code: Error, Hashable, Sendable {
        /// A value has the wrong type.
        ///
        /// `operation` is the builtin's name, or `call`, `emit` or `for`. `expected` and `found` are names from
        /// ``TypeName``.
        case typeMismatch(operation: String, expected: String, found: String)
        case integerOverflow(operation: String)
        case divisionByZero(operation: String)
        case indexOutOfRange(operation: String, index: Int64, count: Int64)
        /// A value has the right type but is invalid, such as the step in `(range 0 10 0)`.
        case invalidArgument(operation: String, reason: String)
        case argumentCount(function: String, expected: Int, found: Int)
        /// No clause of a `match` matches the value.
        case noMatch
        /// A value was thrown with `throw`.
        ///
        /// The payload is the value as `str` prints it.
        case thrown(String)
        /// A global was used before its `define` ran.
        case undefined(name: String)
        case stepLimit(Int64)
        case memoryLimit(bytes: Int64)
        case callDepthLimit(Int64)
        /// A regular expression exceeded its work limit because of catastrophic backtracking.
        case regexLimit
        /// A parameter has no default and was not set on the command line.
        case unsetParameter(name: String)
        /// The work that this evaluation belongs to was cancelled.
        case cancelled
        /// A host function failed, for example while submitting or waiting for a job.
        case host(message: String)
        /// A call to a service, or to another system, failed.
        case call(CallFailure)
        /// A job could not read a distributed map, for a reason that is unrelated to the current record.
        case lookupFailed(message: String)
        /// The records show that the program cannot mean what it says, so skipping them would hide the mistake.
        case mistake(String)
        /// No node that stores the data is reachable.
        ///
        /// The same call may succeed later.
        case unavailable(String)
    }

    package let code: Code
    package let range: SourceRange

    package init(_ code: Code, at range: SourceRange) {
        self.code = code
        self.range = range
    }
}

extension EvaluationError.Code {
    /// Returns advice for common type mismatches, to be appended to the message.
    private static func advice(expected: String, found: String) -> String {
        switch (expected, found) {
        case (TypeName.namedFields, TypeName.list):
            ", whose elements have no names: read CSV with (csv :header true), or access by index with (get row 0); if "
                + "lists are expected here, give a default: (get row :name nil)"
        case (TypeName.distributedMap, TypeName.map):
            ": use (assoc m key value) to get a copy of the map with an added entry, or (distributed-map \"name\") for "
                + "a shared map"
        case (TypeName.distributedCounter, TypeName.distributedMap):
            ": increment! requires a map with :consistency 'eventual; use get to read a map's keys, and update! to "
                + "change a strongly consistent map"
        case (_, TypeName.distributedCounter): ": use increment!, decrement! or get-value on a counter"
        case (_, TypeName.distributedSet): ": use add!, remove!, contains? or members on a set"
        case (_, TypeName.distributedMap):
            ": use get, contains? or keys to read the map, and put!, cas!, update! or remove! to change it"
        case (_, TypeName.distributedQueue): ": use enqueue!, dequeue!, lease! or done! on a queue"
        case (_, TypeName.distributedLock): ": use (with-lock lock body…)"
        case (TypeName.fieldName, TypeName.symbol):
            ", which never matches a field name: use :user or \"user\" instead of 'user"
        default: ""
        }
    }

    /// The error's kebab-case name, which a `catch` clause receives as `:error`.
    package var name: String {
        switch self {
        case .typeMismatch: "type-mismatch"
        case .integerOverflow: "integer-overflow"
        case .divisionByZero: "division-by-zero"
        case .indexOutOfRange: "index-out-of-range"
        case .invalidArgument: "invalid-argument"
        case .argumentCount: "argument-count"
        case .noMatch: "no-match"
        case .thrown: "thrown"
        case .undefined: "undefined"
        case .stepLimit: "step-limit"
        case .memoryLimit: "memory-limit"
        case .callDepthLimit: "call-depth-limit"
        case .regexLimit: "regex-limit"
        case .unsetParameter: "unset-parameter"
        case .cancelled: "cancelled"
        case .host: "host"
        case .call(let failure): failure.kind.rawValue
        case .lookupFailed: "lookup-failed"
        case .mistake: "mistake"
        case .unavailable: "unavailable"
        }
    }

    /// Whether the error is caused by the program rather than by its input data.
    package var isProgramFault: Bool {
        switch self {
        case .undefined, .unsetParameter, .lookupFailed, .mistake: true
        default: false
        }
    }

    /// Returns whether an error with this ``name`` is deterministic, so that a retry would fail again.
    ///
    /// Thrown values, resource limits and external failures are not considered permanent.
    package static func isPermanent(_ name: String) -> Bool {
        switch name {
        case "type-mismatch", "integer-overflow", "division-by-zero", "index-out-of-range", "invalid-argument",
            "argument-count", "no-match", "undefined", "unset-parameter", "regex-limit", "mistake":
            true
        default: false
        }
    }

    /// A description of the error and how to fix it, in one sentence without a full stop.
    package var message: String { self.message(evaluating: "one record") }

    /// Returns ``message``, using `what` to name the unit of work that exceeded a limit, such as `one key`.
    package func message(evaluating what: String) -> String {
        switch self {
        case .typeMismatch(let operation, let expected, let found):
            "\(operation) needs \(expected), got \(found)\(Self.advice(expected: expected, found: found))"
        case .integerOverflow(let operation):
            "\(operation) overflows a 64-bit integer; use floats if approximate values are acceptable"
        case .divisionByZero(let operation):
            "\(operation) by zero; test the divisor first"
        case .indexOutOfRange("substring", let index, let count):
            "substring: position \(index) is before the start position or past the end of the string, which has "
                + "\(count) characters"
        case .indexOutOfRange(let operation, let index, let count):
            "\(operation): index \(index) is outside 0..<\(count); give a default as the last argument"
        case .invalidArgument(let operation, let reason):
            "\(operation): \(reason)"
        case .argumentCount(let function, let expected, let found):
            "\(function.isEmpty ? "the function" : function) takes \(expected) argument\(expected == 1 ? "" : "s"), got \(found)"
        case .noMatch:
            "no clause of this match expression applies to the value; add a catch-all clause with the pattern _"
        case .thrown(let value):
            "uncaught throw: \(value.escapingControls())"
        case .undefined(let name):
            "\(name) is used before it is defined; move its definition above the form or job that uses it"
        case .stepLimit(let limit):
            "\(what) took more than \(limit) step\(limit == 1 ? "" : "s"); is there an infinite loop or recursion? "
                + "(--step-limit raises the limit)"
        case .memoryLimit(let bytes):
            "\(what) needed more than \(bytes) byte\(bytes == 1 ? "" : "s"); build smaller values (--record-memory raises the limit)"
        case .callDepthLimit(let limit):
            "calls are nested more than \(limit) deep; is there an infinite recursion?"
        case .regexLimit:
            "this regular expression backtracks too much on this input; make its repetitions unambiguous"
        case .unsetParameter(let name):
            "the parameter \(name) is not set; pass it as -D \(name)=…, or give it a default: (param \"\(name)\" \"…\")"
        case .cancelled:
            "the evaluation of \(what) was interrupted because the job was cancelled"
        case .host(let message), .lookupFailed(let message), .mistake(let message), .unavailable(let message):
            message
        case .call(let failure):
            failure.message
        }
    }
}

/// The type names that are used in error messages.
package enum TypeName {
    package static let `nil` = "nil"
    package static let boolean = "a boolean"
    package static let integer = "an integer"
    package static let float = "a float"
    package static let longInteger = "an integer beyond 64 bits"
    package static let number = "a number"
    package static let string = "a string"
    package static let symbol = "a symbol"
    package static let keyword = "a keyword"
    package static let list = "a list"
    package static let map = "a map"
    package static let set = "a set"
    package static let function = "a function"
    package static let regex = "a regex"
    package static let sequence = "a sequence"
    package static let handle = "a handle"
    package static let distributedMap = "a distributed map"
    package static let distributedQueue = "a distributed queue"
    package static let distributedLock = "a distributed lock"
    package static let distributedCounter = "a distributed counter"
    package static let distributedSet = "a distributed set"

    /// The expected type when a field is accessed by name.
    package static let namedFields = "a map with named fields"
    /// The expected type of the key when a field is accessed by name.
    package static let fieldName = "a field name"
}
