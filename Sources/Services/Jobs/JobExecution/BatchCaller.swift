internal import ConnectorKit
internal import Synchronization

/// The caller that the connectors of a batch job see, which extends the one under which the job was created.
final class BatchCaller: Sendable {
    private let outer = ConnectorCaller.current
    private let isCancelled = Atomic(false)

    /// Ends the waits of connectors, including those of a commit, which the coordinator does not cancel.
    func cancel() { self.isCancelled.store(true, ordering: .releasing) }

    /// Runs the job on this thread.
    func run<Value>(_ job: () -> Value) -> Value {
        let caller = ConnectorCaller(outputID: self.outer?.outputID, warn: self.outer?.warn) {
            self.isCancelled.load(ordering: .acquiring) || self.outer?.isCancelled() == true
        }
        return caller.run { JobResources.holding(during: job) }
    }
}

extension ConnectorCaller {
    /// Runs `body` under the current caller, for the part of its output with the given name.
    static func naming<Value, Failure: Error>(
        output name: String,
        _ body: () throws(Failure) -> Value
    ) throws(Failure) -> Value {
        guard let caller = self.current, let id = caller.outputID else { return try body() }
        return try ConnectorCaller(outputID: "\(id)-\(name)", warn: caller.warn, isCancelled: caller.isCancelled).run(
            body
        )
    }
}
