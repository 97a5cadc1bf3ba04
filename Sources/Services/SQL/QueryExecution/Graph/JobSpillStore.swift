internal import Columns
internal import ConnectorKit
internal import Engine
internal import QueryEngine
internal import Synchronization
internal import TableKit
internal import WorkerService

/// An adapter through which one subtask's operators use the job's spill store.
///
/// A record smaller than a block is stored as one block. Otherwise each full block is followed by a continuation block
/// that starts with the full block's last byte, so a record's final block is neither full nor empty.
final class JobSpillStore: BatchSpillStore {
    private let store: any SpillStore
    private let counters: WorkerCounters
    private let trimmer: HeapTrimmer?
    private let stored = Atomic<Int64>(0)

    init(_ store: any SpillStore, counters: WorkerCounters, trimmer: HeapTrimmer? = nil) {
        self.store = store
        self.counters = counters
        self.trimmer = trimmer
    }

    /// The total on-disk size of all finished spill runs.
    var spilledBytes: Int64 { self.stored.load(ordering: .relaxed) }

    func makeRun() throws(QueryError) -> any BatchRunWriter {
        do { return Writer(try self.store.makeRun(), owner: self) } catch { throw QueryError(error) }
    }

    private final class Writer: BatchRunWriter {
        private let writer: any SpillRunWriter
        private let owner: JobSpillStore

        init(_ writer: any SpillRunWriter, owner: JobSpillStore) {
            self.writer = writer
            self.owner = owner
        }

        func append(_ record: Columns.Bytes) throws(QueryError) {
            self.owner.trimmer?.noteTransfer(byteCount: record.count)
            for start in stride(from: 0, to: record.count, by: SpillLimits.blockBytes - 1) {
                let count = min(record.count - start, SpillLimits.blockBytes)
                do {
                    try unsafe self.writer.append(UnsafeRawBufferPointer(start: record.base + start, count: count))
                } catch {
                    throw QueryError(error)
                }
            }
        }

        func finish() throws(QueryError) -> any BatchRun {
            let run: any SpillRun
            do { run = try self.writer.finish() } catch { throw QueryError(error) }
            self.owner.stored.add(run.storedBytes, ordering: .relaxed)
            self.owner.counters.addSpilled(bytes: run.storedBytes, runs: 1)
            return Run(run, trimmer: self.owner.trimmer)
        }
    }

    private final class Run: BatchRun {
        private let run: any SpillRun
        private let trimmer: HeapTrimmer?

        init(_ run: any SpillRun, trimmer: HeapTrimmer?) { (self.run, self.trimmer) = (run, trimmer) }

        func makeReader() throws(QueryError) -> any BatchRunReader {
            do { return Reader(try self.run.makeReader(), trimmer: self.trimmer) } catch { throw QueryError(error) }
        }
    }

    private final class Reader: BatchRunReader {
        private let reader: any SpillRunReader
        private let trimmer: HeapTrimmer?
        private let block = SourceBlock(capacity: 64)

        /// The reassembled current record, if it spans several blocks.
        private var joined: SourceBlock?

        init(_ reader: any SpillRunReader, trimmer: HeapTrimmer?) { (self.reader, self.trimmer) = (reader, trimmer) }

        func next() throws(QueryError) -> Columns.Bytes? {
            self.joined = nil
            guard try self.readBlock() else { return nil }
            guard self.block.count == SpillLimits.blockBytes else {
                return unsafe Columns.Bytes(self.block.base, count: self.block.count)
            }
            let joined = SourceBlock(capacity: 2 * SpillLimits.blockBytes)
            self.joined = joined
            repeat {
                let start = max(joined.count - 1, 0)
                let end = start + self.block.count
                if end > joined.capacity { joined.grow(to: 2 * joined.capacity, preserving: start) }
                unsafe (joined.base + start).copyMemory(from: self.block.base, byteCount: self.block.count)
                joined.count = end
            } while self.block.count == SpillLimits.blockBytes ? try self.readBlock() : false
            return unsafe Columns.Bytes(joined.base, count: joined.count)
        }

        private func readBlock() throws(QueryError) -> Bool {
            defer { self.trimmer?.noteTransfer(byteCount: self.block.count) }
            do { return try self.reader.next(into: self.block) } catch { throw QueryError(error) }
        }
    }
}

extension QueryError {
    fileprivate init(_ error: SpillError) {
        self.init(error.reason == .noSpace ? "disk-full" : "spill-failed", error.message, cause: .permanent)
    }
}
