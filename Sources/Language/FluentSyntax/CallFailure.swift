/// A failed service call, as it is passed to a `catch` clause.
package struct CallFailure: Error, Hashable, Sendable {
    /// The kind of failure.
    ///
    /// The raw value is the `:error` of the caught map and is stored in journals.
    package enum Kind: String, Sendable {
        case noSuchService = "no-such-service"
        case noSuchOperation = "no-such-operation"
        /// No service instance accepted the call, or the instance that accepted it was lost.
        case unavailable
        case timeout
        /// The operation ran and raised an error.
        case failed = "call-failed"
        case circuitOpen = "circuit-open"
    }

    package let kind: Kind
    package let message: String

    /// The time in milliseconds until an open circuit breaker allows a trial call.
    package let retryAfterMilliseconds: Int64?

    package init(_ kind: Kind, _ message: String, retryAfterMilliseconds: Int64? = nil) {
        self.kind = kind
        self.message = message
        self.retryAfterMilliseconds = retryAfterMilliseconds
    }
}
