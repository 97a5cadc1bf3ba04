package import Columns
internal import Synchronization

/// A spill store that keeps its runs in memory, for tests.
package final class MemorySpillStore: BatchSpillStore {
    private let capacityBytes: Int
    private let stored = Atomic<Int>(0)
    private let written = Atomic<Int>(0)

    /// Creates a store that simulates a full disk once its runs exceed `capacityBytes`.
    package init(capacityBytes: Int = .max) { self.capacityBytes = capacityBytes }

    /// The size of the runs that have not been released.
    package var storedBytes: Int { self.stored.load(ordering: .relaxed) }

    /// The total size of all records written, including those already released.
    package var writtenBytes: Int { self.written.load(ordering: .relaxed) }

    package func makeRun() throws(QueryError) -> any BatchRunWriter { Run(self) }

    // SAFETY: one thread appends the records before `finish` shares the run, and they are only read afterwards.
    private final class Run: BatchRunWriter, BatchRun, @unchecked Sendable {
        private let store: MemorySpillStore
        private var records: [Buffer] = []

        init(_ store: MemorySpillStore) { self.store = store }

        deinit { self.store.stored.subtract(self.records.reduce(0) { $0 + $1.byteCount }, ordering: .relaxed) }

        func append(_ record: Bytes) throws(QueryError) {
            guard record.count <= self.store.capacityBytes - self.store.storedBytes else {
                throw QueryError(
                    "disk-full",
                    "cannot spill: the disk is full",
                    help: "free disk space, or give the query more memory",
                    cause: .permanent
                )
            }
            let copy = Buffer(byteCount: record.count)
            unsafe copy.base.copyMemory(from: record.base, byteCount: record.count)
            self.records.append(copy)
            self.store.stored.add(record.count, ordering: .relaxed)
            self.store.written.add(record.count, ordering: .relaxed)
        }

        func finish() throws(QueryError) -> any BatchRun { self }
        func makeReader() throws(QueryError) -> any BatchRunReader { Reader(self.records) }
    }

    private final class Reader: BatchRunReader {
        private let records: [Buffer]
        private var index = 0

        init(_ records: [Buffer]) { self.records = records }

        func next() throws(QueryError) -> Bytes? {
            guard self.index < self.records.count else { return nil }
            self.index += 1
            return self.records[self.index - 1].bytes
        }
    }
}
