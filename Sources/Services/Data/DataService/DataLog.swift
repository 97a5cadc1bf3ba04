package import ClusterService
package import DataCore
package import Platform

/// An interface to the transactional store, which is either local to this process or replicated across a cluster.
///
/// Isolation: any thread.
package protocol DataLog: Sendable {
    /// Commits each transaction independently.
    ///
    /// Observers are notified after the outcomes have been delivered.
    func commit(_ requests: [DataRequest])

    /// Runs a query that sees everything committed before the call.
    ///
    /// The `give` callback has the same restrictions as the one in ``DataRequest``.
    func ask(_ query: DataQuery, _ give: @escaping @Sendable (Result<[UInt8], ClusterError>) -> Void)

    /// Broadcasts a query about in-memory state to all live nodes.
    ///
    /// `give` receives the responses that arrive in time.
    func askNodes(_ request: [UInt8], _ give: @escaping @Sendable (Result<[[UInt8]], ClusterError>) -> Void)

    /// Adds an observer, which is notified of every later change as soon as this process applies it.
    func add(_ follower: any DataFollower)
    func remove(_ follower: any DataFollower)

    /// Schedules a call to an observer, even if nothing has changed.
    ///
    /// Does nothing if this process has no replica.
    func show(to follower: any DataFollower)

    /// Blocks until the wakeup is signalled or `milliseconds` have passed.
    ///
    /// The caller then checks its condition and waits again if necessary.
    func wait(for wakeup: Wakeup, milliseconds: Int64)

    /// Blocks for at most `milliseconds`.
    ///
    /// It may return early to make the caller poll, because a process without a replica is not notified of changes.
    func wait(for wakeup: Wakeup, atMost milliseconds: Int64)

    /// The current time, for computing timeouts.
    var now: Duration { get }
}

/// A transaction for a ``DataLog``.
package struct DataRequest: Sendable {
    package let transaction: DataTransaction

    /// The callback that receives the outcome.
    ///
    /// It is called once, on any thread, possibly before ``DataLog/commit(_:)`` returns.
    ///
    /// It blocks the log, so it must return immediately and must not call the log.
    package let give: @Sendable (Result<DataOutcome, ClusterError>) -> Void

    package init(
        _ transaction: DataTransaction,
        _ give: @escaping @Sendable (Result<DataOutcome, ClusterError>) -> Void
    ) {
        self.transaction = transaction
        self.give = give
    }
}

/// An observer of changes to the store.
package protocol DataFollower: AnyObject, Sendable {
    /// Called when the store has changed or may have changed.
    ///
    /// The store cannot change during the call, so this method must return immediately and must not call the log.
    func changed(_ store: DataStore, _ places: DataPlaces)
}

/// Blocking calls, for threads that may wait.
extension DataLog {
    /// The polling interval for a process that is not notified of changes.
    private static var pollMilliseconds: Int64 { 100 }

    package func wait(for wakeup: Wakeup, milliseconds: Int64) { wakeup.wait(milliseconds: milliseconds) }

    package func wait(for wakeup: Wakeup, atMost milliseconds: Int64) {
        wakeup.wait(milliseconds: min(milliseconds, Self.pollMilliseconds))
    }

    package var now: Duration { SystemMonotonicClock().now }

    /// Returns an empty list of responses by default, because most logs are not part of a cluster.
    package func askNodes(_ request: [UInt8], _ give: @escaping @Sendable (Result<[[UInt8]], ClusterError>) -> Void) {
        give(.success([]))
    }

    package func askNodesAndWait(_ request: [UInt8]) throws(ClusterError) -> [[UInt8]] {
        let replies = AwaitedValue<Result<[[UInt8]], ClusterError>>()
        self.askNodes(request, replies.give)
        return try replies.take().get()
    }

    package func commitAndWait(_ transaction: DataTransaction) throws(ClusterError) -> DataOutcome {
        let reply = AwaitedValue<Result<DataOutcome, ClusterError>>()
        self.commit([DataRequest(transaction, reply.give)])
        return try reply.take().get()
    }

    package func askAndWait(_ query: DataQuery) throws(ClusterError) -> [UInt8] {
        let reply = AwaitedValue<Result<[UInt8], ClusterError>>()
        self.ask(query, reply.give)
        return try reply.take().get()
    }
}
