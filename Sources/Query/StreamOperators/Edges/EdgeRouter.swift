internal import Columns
internal import RowState
internal import StreamQuery

/// A router that buffers outgoing rows in one batch per downstream subtask.
///
/// String data is copied, so that a pending batch does not retain any input buffers.
final class EdgeRouter {
    /// The number of rows at which a batch is sent.
    private static let fullRowCount = ColumnBatch.rowLimit * 3 / 4

    /// The allowed range for the size, in bytes, at which a batch is sent.
    ///
    /// The threshold is lower if the memory is divided among many subtasks.
    private static let fullBytesRange = (16 << 10)...(256 << 10)

    private let keys: [Int]
    private let keyTypes: [SQLType]
    private let storages: [Storage]
    private let carriesWeights: Bool
    private let fullBytes: Int

    /// The subtask that receives all rows, if there is one.
    private let onlySubtask: Int?
    private var builders: [BatchBuilder?]
    private var ready: ArraySlice<(subtask: Int, rows: ColumnBatch)> = []

    /// Creates a router.
    ///
    /// If `carriesWeights` is set, each row has its weight as an extra first column.
    init(_ routing: StreamQuery.Routing, _ types: [SQLType], carriesWeights: Bool, _ context: StreamContext) {
        var keys: [Int] = []
        if case .hash(let columns) = routing { keys = columns }
        let owner = KeyGroups.owner(of: RowHashes.ofEmptyKey, parallelism: context.parallelism)
        let share = context.memoryBytes / (4 * context.parallelism)
        self.keys = keys.map { carriesWeights ? $0 + 1 : $0 }
        self.keyTypes = keys.map { types[$0] }
        self.storages = (carriesWeights ? [.int64] : []) + types.map(\.storage)
        self.carriesWeights = carriesWeights
        self.fullBytes = min(max(share, Self.fullBytesRange.lowerBound), Self.fullBytesRange.upperBound)
        self.onlySubtask =
            routing == .forward ? context.subtask : keys.isEmpty || context.parallelism == 1 ? owner : nil
        self.builders = Array(repeating: nil, count: context.parallelism)
    }

    var byteCount: Int { self.builders.reduce(0) { $0 + ($1?.byteCount ?? 0) } }

    func append(_ batch: ColumnBatch) {
        if let subtask = self.onlySubtask {
            guard batch.count >= ColumnBatch.rowLimit / 4, !Self.wastesMemory(batch) else {
                return self.copy(batch, nil, to: subtask)
            }
            self.send(subtask)
            return self.ready.append((subtask, batch))
        }
        let hashes = StreamKeys.hashes(of: batch.selecting(columns: self.keys), types: self.keyTypes)
        defer { extendLifetime(hashes) }
        let (values, parallelism) = (hashes.values, self.builders.count)
        let owners = Column.generated(count: batch.count) {
            Int64(KeyGroups.owner(of: values[$0], parallelism: parallelism))
        }
        for (subtask, rows) in owners.rowsByValue(below: parallelism) { self.copy(batch, rows, to: subtask) }
    }

    /// Marks all partially filled batches as ready to send.
    func drain() { for subtask in self.builders.indices { self.send(subtask) } }

    func next() -> (subtask: Int, changes: ChangeBatch)? {
        guard let (subtask, rows) = self.ready.popFirst() else { return nil }
        // An array slice retains the elements that were removed from it, so it is replaced when it is empty.
        if self.ready.isEmpty { self.ready = [] }
        guard self.carriesWeights else { return (subtask, ChangeBatch(rows)) }
        let columns = Array(rows.columns.dropFirst())
        return (subtask, ChangeBatch(ColumnBatch(columns, count: rows.count), weights: rows.columns[0]))
    }

    /// Returns whether a batch retains much more string memory than its rows use.
    private static func wastesMemory(_ batch: ColumnBatch) -> Bool {
        let kept = batch.columns.map { $0.owners.reduce(0) { $0 + $1.byteCount } }.max() ?? 0
        return kept > 256 * batch.count && kept > 4 * batch.columns.reduce(0) { $0 + $1.outOfLineByteCount }
    }

    private func copy(_ batch: ColumnBatch, _ rows: Selection?, to subtask: Int) {
        let added = rows?.count ?? batch.count
        if (self.builders[subtask]?.count ?? 0) + added > ColumnBatch.rowLimit { self.send(subtask) }
        if self.builders[subtask] == nil { self.builders[subtask] = BatchBuilder(self.storages) }
        self.builders[subtask]?.append(batch, rows)
        let (count, byteCount) = (self.builders[subtask]?.count ?? 0, self.builders[subtask]?.byteCount ?? 0)
        if count >= Self.fullRowCount || byteCount >= self.fullBytes { self.send(subtask) }
    }

    private func send(_ subtask: Int) {
        guard let batch = self.builders[subtask].take()?.batch, batch.count > 0 else { return }
        self.ready.append((subtask, batch))
    }
}

extension RowHashes {
    fileprivate static var ofEmptyKey: UInt64 {
        let hashes = RowHashes(of: [], count: 1)
        defer { extendLifetime(hashes) }
        return hashes.values[0]
    }
}
