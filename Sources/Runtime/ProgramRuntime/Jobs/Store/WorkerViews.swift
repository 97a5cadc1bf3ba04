internal import CatalogCore
internal import Columns
internal import DataService
internal import Locks
internal import Platform
internal import QueryExecution
internal import SimulationSwitch
internal import ViewService

/// The materialized views that a job reads through its node.
final class WorkerViews: Sendable {
    private final class Loaded: Sendable {
        let readers = Mutex<ViewReaders?>(nil)
    }

    /// The memory for the rows of the views, above which they spill.
    private static let memoryBytes = 64 << 20

    /// The rows that all tenants of the process read.
    private static let shared = ProcessLocal { Loaded() }

    private let nodeDirectory: String?
    private let loaded: Loaded = Tenant.current == nil ? Loaded() : WorkerViews.shared.value
    private let feeds = Mutex<StreamFeeds?>(nil)

    init(nodeDirectory: String?) { self.nodeDirectory = nodeDirectory }

    private func connect() throws(QueryError) -> ViewReaders {
        try self.loaded.readers.withLock { readers throws(QueryError) in
            let send = StoreRelay.sender(nodeDirectory: self.nodeDirectory)
            let catalog = ReplicatedCatalog(RelayedDataLog(send: send))
            readers =
                readers
                ?? Tenant.run(as: nil) {
                    try? ViewReaders(
                        catalog: catalog,
                        toNode: send,
                        memoryBytes: Self.memoryBytes,
                        servesClients: false
                    )
                }
            guard let readers else { throw QueryError("insufficient-resources", "cannot start a thread") }
            return readers
        }
    }

    func provider() throws(QueryError) -> any ViewProvider { try self.connect() }

    func table(of view: StoredObject, forJob name: String) throws(QueryError) -> any Table {
        try self.connect().readOnce(view, forJob: name)
    }

    func feed(of view: StoredObject, forJob name: String) throws(QueryError) -> any ViewFeed {
        try self.feeds.withLock { feeds throws(QueryError) in
            let own: StreamFeeds = if let feeds { feeds } else { StreamFeeds(try self.connect(), forJob: name) }
            feeds = own
            return try own.feed(of: view)
        }
    }

    /// Stops following the views.
    func close() { self.feeds.withLock { $0.take() }?.close() }
}
