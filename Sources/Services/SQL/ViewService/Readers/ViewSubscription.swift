internal import CatalogCore
internal import Columns
internal import Environment
internal import Locks
internal import Platform
internal import QueryExecution
internal import StreamQuery
internal import ViewSnapshots

/// A cursor over the differences between the last snapshot that a client was sent and the newest one.
///
/// It computes rows only on request, so a slow client receives coarser batches and needs no queue.
final class ViewSubscription: RowCursor {
    /// The part of a subscription that holds rows, which another thread may revoke.
    final class Position: SnapshotHolder {
        /// The last snapshot that was sent completely and the one that is being sent, or nil after a revocation.
        fileprivate let held = Mutex<[(rows: ViewSnapshot, loadedAt: Duration)]?>([])
        fileprivate let difference = Mutex<ViewDifference?>(nil)

        var snapshots: [ViewSnapshot] { self.held.withLock { $0?.map(\.rows) } ?? [] }
        var loadedAt: Duration { self.held.withLock { $0?.first?.loadedAt } ?? .zero }

        func revoke() {
            self.held.withLock { $0 = nil }
            self.difference.withLock { $0 = nil }
        }
    }

    let position = Position()
    private let view: StoredObject
    private let readers: ViewReaders
    private let cancellation: QueryCancellation
    private var batch: Int64 = 1
    private var isSending = false

    /// Whether the current batch needs an end, which the first one does even if the view is empty.
    private var needsEnd = true
    private var isClosed = false

    /// Takes over a view that has been acquired.
    init(to view: StoredObject, _ readers: ViewReaders, _ cancellation: QueryCancellation) {
        (self.view, self.readers, self.cancellation) = (view, readers, cancellation)
    }

    deinit { self.close() }

    func close() {
        guard !exchange(&self.isClosed, with: true) else { return }
        self.position.revoke()
        self.readers.release(self.view)
    }

    func next(waitingMilliseconds: Int) throws(QueryError) -> CursorStep {
        if self.isClosed { return .end }
        if self.cancellation.isCancelled { throw .cancelled }
        let follower = self.readers.follower
        let deadline = follower.clock.now + .milliseconds(waitingMilliseconds)
        let pause = min(Int64(waitingMilliseconds), ViewFollower.pollMilliseconds)
        return try follower.wait(self.cancellation, pause: pause) { () throws(QueryError) -> CursorStep? in
            if let rows = try self.rows() { return .rows(rows) }
            return follower.clock.now >= deadline ? .pending : nil
        }
    }

    private func rows() throws(QueryError) -> ColumnBatch? {
        if !self.isSending { try self.beginBatch() }
        let changes = self.position.difference.withLock { $0?.next() }
        guard self.position.held.withLock({ $0 != nil }) else { throw .revoked(self.view.name) }
        guard self.isSending else { return nil }
        let number = { (value: Int64) in Column(.int64, repeating: .int64(value), count: changes?.count ?? 1) }
        if let changes {
            self.needsEnd = true
            let columns = [number(self.batch), changes.weights ?? number(1)] + changes.rows.columns
            return ColumnBatch(columns, count: changes.count)
        }
        self.isSending = false
        self.position.difference.withLock { $0 = nil }
        self.position.held.withLock { $0 = $0.map { Array($0.suffix(1)) } }
        guard exchange(&self.needsEnd, with: false) else { return nil }
        defer { self.batch += 1 }
        let nulls = self.view.definition.fields.map { Column($0.type.storage, repeating: .null, count: 1) }
        return ColumnBatch([number(self.batch), number(0)] + nulls, count: 1)
    }

    private func beginBatch() throws(QueryError) {
        // A snapshot that has just been revoked has a successor.
        guard let served = try self.readers.reading(of: self.view)?.served, let new = served.snapshots.first,
            case let old = self.position.snapshots.last, new !== old
        else { return }
        guard served.fields.elementsEqual(self.view.definition.fields, by: { ($0.name, $0.type) == ($1.name, $1.type) })
        else {
            let message = "the columns of the materialized view '\(self.view.name)' have changed"
            throw QueryError("unsupported", message, help: "subscribe again")
        }
        self.position.held.withLock { $0?.append((new, served.loadedAt)) }
        try self.position.difference.withLock { difference throws(QueryError) in
            difference = try new.changes(since: old)
        }
        self.isSending = true
    }
}
