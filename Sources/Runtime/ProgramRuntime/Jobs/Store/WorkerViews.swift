internal import CatalogCore
internal import Columns
internal import DataService
internal import Synchronization
internal import ViewService

/// The materialized views that the job of a batch view reads through its node.
final class WorkerViews: Sendable {
    /// The memory for the rows of the views, above which they spill; the job reads them only once.
    private static let memoryBytes = 64 << 20

    private let nodeDirectory: String?
    private let readers = Mutex<ViewReaders?>(nil)

    init(nodeDirectory: String?) { self.nodeDirectory = nodeDirectory }

    func table(of view: StoredObject) throws(QueryError) -> any Table {
        try self.readers.withLock { readers throws(QueryError) in
            let send = StoreRelay.sender(nodeDirectory: self.nodeDirectory)
            let catalog = ReplicatedCatalog(RelayedDataLog(send: send))
            readers =
                readers
                ?? (try? ViewReaders(catalog: catalog, toNode: send, memoryBytes: Self.memoryBytes, isNotified: false))
            guard let readers else { throw QueryError("insufficient-resources", "cannot start a thread") }
            return try readers.readOnce(view)
        }
    }
}
