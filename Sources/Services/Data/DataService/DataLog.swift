package import ClusterService
package import DataCore
package import Platform
internal import Synchronization

/// Where exact data are: in this process, or in the log of a cluster.
///
/// Isolation: any thread.
package protocol DataLog: Sendable {
    /// Has transactions carried out, each by itself; followers look again after they were given the outcomes.
    func commit(_ requests: [DataRequest])

    /// Answers from all that was committed before the question; `give` is called as that of a ``DataRequest``.
    func ask(_ query: DataQuery, _ give: @escaping @Sendable (Result<[UInt8], ClusterError>) -> Void)

    /// Asks each node that is up about what it keeps in memory beside the data; `give` gets the answers that came in time.
    func askNodes(_ question: [UInt8], _ give: @escaping @Sendable (Result<[[UInt8]], ClusterError>) -> Void)

    /// From now on a follower sees every change, as soon as this process has it.
    func add(_ follower: any DataFollower)
    func remove(_ follower: any DataFollower)

    /// Lets a follower look soon, though nothing may have changed; not where this process has no copy of the data.
    func show(to follower: any DataFollower)

    /// Waits until somebody signals that there is news, or for so long; the caller looks, and waits again until it has them.
    func wait(for news: Wakeup, milliseconds: Int64)

    /// The same for a caller that gives up after `milliseconds`, and looks sooner: this process may have no copy of the data.
    func wait(for news: Wakeup, atMost milliseconds: Int64)

    /// What those who give up measure their time by.
    var now: Duration { get }
}

/// A transaction for a ``DataLog``.
package struct DataRequest: Sendable {
    package let transaction: DataTransaction

    /// Is called once with the outcome, on any thread, perhaps before ``DataLog/commit(_:)`` returns.
    ///
    /// The log waits for it: it returns at once, and asks the log nothing.
    package let give: @Sendable (Result<DataOutcome, ClusterError>) -> Void

    package init(
        _ transaction: DataTransaction,
        _ give: @escaping @Sendable (Result<DataOutcome, ClusterError>) -> Void
    ) {
        self.transaction = transaction
        self.give = give
    }
}

/// Whoever does something when data change.
package protocol DataFollower: AnyObject, Sendable {
    /// The data are, or may be, other than before; nobody changes them meanwhile, so this returns at once, and asks the log nothing.
    func changed(_ store: DataStore, _ places: DataPlaces)
}

/// For threads that may wait.
extension DataLog {
    /// From one look to the next where nobody says that something has changed.
    private static var lookMilliseconds: Int64 { 100 }

    package func wait(for news: Wakeup, milliseconds: Int64) { news.wait(milliseconds: milliseconds) }

    package func wait(for news: Wakeup, atMost milliseconds: Int64) {
        news.wait(milliseconds: min(milliseconds, Self.lookMilliseconds))
    }

    package var now: Duration { SystemMonotonicClock().now }

    /// Most logs have no nodes.
    package func askNodes(_ question: [UInt8], _ give: @escaping @Sendable (Result<[[UInt8]], ClusterError>) -> Void) {
        give(.success([]))
    }

    package func askNodesAndWait(_ question: [UInt8]) throws(ClusterError) -> [[UInt8]] {
        let answers = Awaited<[[UInt8]]>()
        self.askNodes(question, answers.give)
        return try answers.take().get()
    }

    package func commitAndWait(_ transaction: DataTransaction) throws(ClusterError) -> DataOutcome {
        let answer = Awaited<DataOutcome>()
        self.commit([DataRequest(transaction, answer.give)])
        return try answer.take().get()
    }

    package func askAndWait(_ query: DataQuery) throws(ClusterError) -> [UInt8] {
        let answer = Awaited<[UInt8]>()
        self.ask(query, answer.give)
        return try answer.take().get()
    }
}

/// An outcome on its way to a thread that waits for it.
final class Awaited<Value: Sendable>: Sendable {
    private let result = Mutex<Result<Value, ClusterError>?>(nil)
    private let wakeup = Wakeup()

    func give(_ result: Result<Value, ClusterError>) {
        self.result.withLock { $0 = result }
        self.wakeup.signal()
    }

    func take() -> Result<Value, ClusterError> {
        while true {
            if let result = self.result.withLock({ $0 }) { return result }
            self.wakeup.wait()
        }
    }
}
