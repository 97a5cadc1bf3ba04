internal import CatalogCore
internal import Columns
internal import DataService
internal import Locks
internal import QueryExecution
internal import ViewService

/// The materialized views that a job reads through its node.
final class WorkerViews: Sendable {
    /// The memory for the rows of the views, above which they spill.
    private static let memoryBytes = 64 << 20

    private let nodeDirectory: String?
    private let readers = Mutex<ViewReaders?>(nil)
    private let feeds = Mutex<[Int: any ViewFeed]>([:])

    init(nodeDirectory: String?) { self.nodeDirectory = nodeDirectory }

    private func connect() throws(QueryError) -> ViewReaders {
        try self.readers.withLock { readers throws(QueryError) in
            let send = StoreRelay.sender(nodeDirectory: self.nodeDirectory)
            let catalog = ReplicatedCatalog(RelayedDataLog(send: send))
            readers =
                readers
                ?? (try? ViewReaders(
                    catalog: catalog,
                    toNode: send,
                    memoryBytes: Self.memoryBytes,
                    servesClients: false
                ))
            guard let readers else { throw QueryError("insufficient-resources", "cannot start a thread") }
            return readers
        }
    }

    func provider() throws(QueryError) -> any ViewProvider { try self.connect() }

    func table(of view: StoredObject) throws(QueryError) -> any Table { try self.connect().readOnce(view) }

    func feed(of view: StoredObject) throws(QueryError) -> any ViewFeed {
        try self.feeds.withLock { feeds throws(QueryError) in
            let feed = if let known = feeds[view.oid] { known } else { try self.connect().feed(of: view) }
            feeds[view.oid] = feed
            return feed
        }
    }
}
