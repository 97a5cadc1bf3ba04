package import ClusterService
package import DataCore
package import FluentSyntax
internal import Platform

/// Blocking reads and writes of the transactional store, for use on a program's thread.
///
/// Transient errors are retried until a timeout expires.
package struct DataCalls {
    package let log: any DataLog
    package let timeoutMilliseconds: Int64
    package let isCancelled: @Sendable () -> Bool
    private let deadline: Duration

    /// Whether non-transient errors are also retried, for callers that cannot tolerate failure.
    var retriesAllErrors = false

    private static let pauseMilliseconds: Int64 = 50

    /// A timeout of one year, which is effectively unlimited.
    package static let unlimited: Int64 = 366 * 86_400_000

    package init(
        _ log: any DataLog,
        timeoutMilliseconds: Int64 = DataCalls.unlimited,
        isCancelled: @escaping @Sendable () -> Bool
    ) {
        self.log = log
        self.timeoutMilliseconds = timeoutMilliseconds
        self.isCancelled = isCancelled
        self.deadline = log.now + .milliseconds(timeoutMilliseconds)
    }

    package var isOver: Bool { self.log.now >= self.deadline }
    package var millisecondsLeft: Int64 {
        Int64(max(0, (self.deadline - self.log.now) / .milliseconds(1)).rounded(.up))
    }

    package static let unreadable = EvaluationError.Code.host(
        message: "cannot decode the cluster's response: run the same version of weir on all nodes"
    )

    package static let doubt = EvaluationError.Code.host(
        message:
            "timed out, outcome unknown: the cluster did not respond in time, so the write may or may not have been "
            + "committed (at most once); check the data before you retry; to survive the loss of a node, increase "
            + ":timeout and list all nodes in --server"
    )

    /// Returns the error to throw when the store rejects an unconditional transaction.
    package static func refusal(_ outcome: DataOutcome) -> EvaluationError.Code {
        guard outcome == .full else { return self.unreadable }
        return .host(
            message: "cannot write: the size limit is 1 GiB for each map, each queue and the actors of each program, "
                + "and 8 GiB in total; remove data, give entries a :ttl, or send messages no faster than actors "
                + "handle them"
        )
    }

    package func row(_ key: DataKey) throws(EvaluationError.Code) -> DataStore.Row? {
        try self.read(.row(key)) { try DataStore.row(from: $0) }
    }

    /// Returns the rows in a space whose keys start with the given prefix, in no particular order.
    ///
    /// Each page is a consistent snapshot, but the result as a whole is not.
    package func rows(
        in space: String,
        prefix: [UInt8] = []
    ) throws(EvaluationError.Code) -> [(key: DataKey, row: DataStore.Row)] {
        try self.pages({ .rows(space: space, prefix: prefix, after: $0?.key) }, { try DataStore.rows(from: $0) })
    }

    /// Returns the queues in a space that have available items.
    package func queues(in space: String) throws(EvaluationError.Code) -> [DataKey] {
        try self.pages({ .queues(space: space, after: $0) }, { try DataStore.queues(from: $0) })
    }

    private func pages<Element>(
        _ query: (_ last: Element?) -> DataQuery,
        _ read: ([UInt8]) throws -> DataPage<Element>
    ) throws(EvaluationError.Code) -> [Element] {
        var found: [Element] = []
        while true {
            let page = try self.read(query(found.last), read)
            found += page.elements
            if page.isLast || page.elements.isEmpty { return found }
        }
    }

    /// Runs a query and decodes its response.
    package func read<Reply>(
        _ query: DataQuery,
        _ read: ([UInt8]) throws -> Reply
    ) throws(EvaluationError.Code) -> Reply {
        let reply = try self.asking { () throws(ClusterError) in try self.log.askAndWait(query) }
        do { return try read(reply) } catch { throw Self.unreadable }
    }

    /// Commits a transaction, resending it if the response is lost.
    ///
    /// - Returns: The outcome of the last attempt.
    package func commit(_ transaction: DataTransaction) throws(EvaluationError.Code) -> DataOutcome {
        try self.asking { () throws(ClusterError) in try self.log.commitAndWait(transaction) }
    }

    /// Returns whether a request that failed with the given error should be retried.
    package func retries(_ error: ClusterError) -> Bool { (error.isTransient || self.retriesAllErrors) && !self.isOver }

    /// Calls `body`, which must be idempotent because it is retried after a transient error.
    package func asking<Reply>(_ body: () throws(ClusterError) -> Reply) throws(EvaluationError.Code) -> Reply {
        var isInDoubt = false
        while true {
            if self.isCancelled() { throw .cancelled }
            do throws(ClusterError) { return try body() } catch {
                // Once an attempt may have committed, a later failure does not prove that the transaction was not
                // applied.
                isInDoubt = isInDoubt || error == .unknownOutcome
                guard self.retries(error) else {
                    throw isInDoubt ? Self.doubt : .host(message: error.description)
                }
                Wakeup().wait(milliseconds: Self.pauseMilliseconds)
            }
        }
    }
}
