internal import Columns
internal import Environment
internal import Platform
internal import QueryEngine

/// A separate spill store for a sink, which cannot access its job's spill store.
///
/// Each run is an unnamed file in the output directory, so it disappears even if the process is killed.
struct TemporaryRuns: BatchSpillStore {
    let directory: String

    func makeRun() throws(QueryError) -> any BatchRunWriter {
        do { return Run(try LocalDisk().createUnnamedFile(in: self.directory)) } catch { throw Self.failure(error) }
    }

    private static func failure(_ reason: Any) -> QueryError {
        QueryError("spill-failed", "cannot spill the rows of partitioned output: \(reason)", cause: .permanent)
    }

    // SAFETY: one thread appends the records before `finish` shares the run, and they are only read afterwards.
    private final class Run: BatchRunWriter, BatchRun, @unchecked Sendable {
        let file: any DiskFile
        private(set) var offsets: [Int64] = [0]

        init(_ file: any DiskFile) { self.file = file }

        func append(_ record: Bytes) throws(QueryError) {
            let offset = self.offsets[self.offsets.count - 1]
            do {
                try unsafe self.file.write(UnsafeRawBufferPointer(start: record.base, count: record.count), at: offset)
            } catch {
                throw TemporaryRuns.failure(error)
            }
            self.offsets.append(offset + Int64(record.count))
        }

        func finish() -> any BatchRun { self }
        func makeReader() -> any BatchRunReader { Reader(self) }
    }

    private final class Reader: BatchRunReader {
        private let run: Run
        private var index = 0
        private var record: Buffer?

        init(_ run: Run) { self.run = run }

        func next() throws(QueryError) -> Bytes? {
            guard self.index + 1 < self.run.offsets.count else { return nil }
            let offset = self.run.offsets[self.index]
            let record = Buffer(byteCount: Int(self.run.offsets[self.index + 1] - offset))
            var filled = 0
            while filled < record.byteCount {
                let rest = unsafe UnsafeMutableRawBufferPointer(
                    start: record.base + filled,
                    count: record.byteCount - filled
                )
                let count: Int
                do { count = try unsafe self.run.file.read(at: offset + Int64(filled), into: rest) } catch {
                    throw TemporaryRuns.failure(error)
                }
                guard count > 0 else { throw TemporaryRuns.failure("a temporary file is truncated") }
                filled += count
            }
            (self.record, self.index) = (record, self.index + 1)
            return record.bytes
        }
    }
}
