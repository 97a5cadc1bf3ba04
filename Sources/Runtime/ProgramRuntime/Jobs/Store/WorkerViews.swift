internal import CatalogCore
internal import Columns
internal import DataService
internal import Synchronization
internal import ViewService

/// The materialized views that the job of a batch view reads through its node.
final class WorkerViews: Sendable {
    private let nodeDirectory: String?
    private let readers = Mutex<ViewReaders?>(nil)

    init(nodeDirectory: String?) { self.nodeDirectory = nodeDirectory }

    func table(of view: StoredObject) throws(QueryError) -> any Table {
        try self.readers.withLock { readers throws(QueryError) in
            let send = StoreRelay.sender(nodeDirectory: self.nodeDirectory)
            let catalog = ReplicatedCatalog(RelayedDataLog(send: send))
            // The option max_size has limited each view.
            readers =
                readers ?? (try? ViewReaders(catalog: catalog, toNode: send, memoryBytes: .max, isNotified: false))
            guard let readers else { throw QueryError("insufficient-resources", "cannot start a thread") }
            return try readers.readOnce(view)
        }
    }
}
