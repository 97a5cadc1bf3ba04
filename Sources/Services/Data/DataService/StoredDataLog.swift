internal import ClusterCore
package import ClusterService
package import DataCore
internal import Platform
internal import Synchronization

/// The on-disk transactional store of a standalone program, implemented as a single-node cluster that accepts no
/// connections.
///
/// Isolation: any thread.
package final class StoredDataLog: DataLog {
    private let node: ClusterNode
    private let log: ClusterDataLog

    /// Opens or creates the store, and waits until it responds.
    ///
    /// `note` receives the node's log messages after startup.
    package init(directory: String, note: @escaping @Sendable (String) -> Void) throws(ClusterError) {
        let logFilter = StartupLogFilter(note)
        self.node = ClusterNode(configuration: .alone(in: directory), services: [.data], log: { logFilter($0) })
        self.log = ClusterDataLog(self.node)
        do throws(ClusterError) {
            let started = AwaitedValue<Result<Void, ClusterError>>()
            // tidy:allow bridges to a blocking thread
            Task { [node] in
                do throws(ClusterError) {
                    try await node.start(httpAddress: "")
                    started.give(.success(()))
                } catch {
                    started.give(.failure(error))
                }
            }
            try started.take().get()
            _ = try self.log.commitAndWait(DataTransaction(operations: []))
        } catch {
            self.close()
            throw error
        }
        logFilter.begin()
    }

    /// Closes the store.
    ///
    /// All committed data is already on disk.
    package func close() {
        self.log.stop()
        let ended = AwaitedValue<Result<Void, ClusterError>>()
        // tidy:allow bridges to a blocking thread
        Task { [node] in
            await node.stop()
            await node.shutDown()
            ended.give(.success(()))
        }
        _ = ended.take()
    }

    package func commit(_ requests: [DataRequest]) { self.log.commit(requests) }

    package func ask(_ query: DataQuery, _ give: @escaping @Sendable (Result<[UInt8], ClusterError>) -> Void) {
        self.log.ask(query, give)
    }

    package func add(_ follower: any DataFollower) { self.log.add(follower) }
    package func remove(_ follower: any DataFollower) { self.log.remove(follower) }
    package func show(to follower: any DataFollower) { self.log.show(to: follower) }
}

/// A filter that forwards a node's log messages, except for those logged during startup.
private final class StartupLogFilter: Sendable {
    private let isOpen = Atomic(false)
    private let note: @Sendable (String) -> Void

    init(_ note: @escaping @Sendable (String) -> Void) { self.note = note }

    func begin() { self.isOpen.store(true, ordering: .releasing) }

    func callAsFunction(_ line: String) {
        if self.isOpen.load(ordering: .acquiring) { self.note(line) }
    }
}
