/// The reason why a call to a service failed, in the form in which `catch` receives it.
package struct CallFailure: Error, Hashable, Sendable {
    /// The kind of failure.
    ///
    /// The raw value is the `:error` of the caught map and is stored in journals.
    package enum Kind: String, Sendable {
        case noSuchService = "no-such-service"
        case noSuchOperation = "no-such-operation"
        /// No instance accepted the call, or the instance was lost.
        case unavailable
        case timeout
        /// The operation ran and raised an error.
        case failed = "call-failed"
        case circuitOpen = "circuit-open"
    }

    package let kind: Kind
    package let message: String

    /// The time until an open circuit admits a trial call.
    package let retryAfterMilliseconds: Int64?

    package init(_ kind: Kind, _ message: String, retryAfterMilliseconds: Int64? = nil) {
        self.kind = kind
        self.message = message
        self.retryAfterMilliseconds = retryAfterMilliseconds
    }
}
