/// The job on whose behalf the current thread calls a connector.
///
/// The released protocols have no parameter for it. A connector uses it if a call waits for an external system.
package struct ConnectorCaller: Sendable {
    private static let bound = TaskLocal<ConnectorCaller?>(wrappedValue: nil)

    /// The caller, or nil if the call cannot be cancelled and therefore should not wait for an outage to end.
    package static var current: ConnectorCaller? { self.bound.get() }

    package let isCancelled: @Sendable () -> Bool

    /// The function that shows a warning to the user, or nil if warnings go to standard error.
    package let warn: (@Sendable (String) -> Void)?

    /// The function that reports that a sink may lack committed output, which degrades the health of a stream.
    private let warnOfLoss: (@Sendable (String) -> Void)?

    /// A name of the output that is being committed, which stays the same if another node runs the job again.
    package let outputID: String?

    /// The time after which a call stops waiting for an outage to end, or nil if only the connector limits it.
    package var outageLimit: Duration? = ConnectorCaller.current?.outageLimit

    /// The function that is told of an input that does not exist, while the call waits for it to be created.
    package var noteMissingInput: (@Sendable (String) -> Void)? = ConnectorCaller.current?.noteMissingInput

    package init(
        outputID: String? = nil,
        warn: (@Sendable (String) -> Void)? = nil,
        warnOfLoss: (@Sendable (String) -> Void)? = nil,
        isCancelled: @escaping @Sendable () -> Bool
    ) {
        self.outputID = outputID
        self.warn = warn
        self.warnOfLoss = warnOfLoss ?? Self.current?.warnOfLoss
        self.isCancelled = isCancelled
    }

    package func reportLoss(_ text: String) { (self.warnOfLoss ?? self.warn)?(text) }

    /// Runs `body` with this caller as the current one.
    package func run<Value, Failure: Error>(_ body: () throws(Failure) -> Value) throws(Failure) -> Value {
        try Self.bound.withValue(self) { Result<Value, Failure>(catching: body) }.get()
    }
}
