internal import Columns
internal import ConnectorKit
internal import Glibc
internal import Synchronization
internal import TableKit

/// The sink of a batch job, which collects the output in a temporary file and applies it in one transaction.
///
/// The file lets the commit be repeated after an outage, and a killed job leaves no rows in the database.
final class PostgresBatchSink: RowSink {
    private struct Spool {
        var descriptor: Int32 = -1
        var byteCount = 0

        /// The pieces of the file that belong to each finished part.
        var parts: [String: [Range<Int>]] = [:]
        var isCommitted = false
    }

    /// The size at which a writer moves its output to the file.
    private static let pieceBytes = 256 << 10

    private let target: SinkTarget
    private let spool = Mutex(Spool())
    private let directory = unsafe ClientLibrary.string(getenv("TMPDIR")) ?? "/tmp"

    init(_ target: SinkTarget) { self.target = target }

    deinit { self.abort() }

    var summary: String { self.target.address.description }

    func makeEncoder() -> any TableEncoder { self.target.makeRowEncoder() }

    func prepare() throws(ConnectorError) {
        try self.target.prepare(isStream: false)
        self.abort()
        var path = Array("\(self.directory)/weir-postgres-XXXXXX".utf8CString)
        let descriptor = unsafe mkstemp(&path)
        guard descriptor >= 0 else { throw self.target.error(self.fileError) }
        _ = unsafe (unlink(path), fcntl(descriptor, F_SETFD, FD_CLOEXEC))
        self.spool.withLock { $0 = Spool(descriptor: descriptor) }
    }

    private var fileError: PostgresError {
        let reason = unsafe ClientLibrary.string(strerror(errno)) ?? ""
        return PostgresError(
            "the output cannot be held in '\(self.directory)': \(reason)",
            help: "set TMPDIR to a directory with enough space"
        )
    }

    func makeWriter(partition: Int, attempt: Int, contentType: SinkContent) throws(ConnectorError) -> any SinkWriter {
        let records = self.target.schema == nil ? try self.target.makeRecordEncoder() : nil
        return Writer(self, partition: partition, attempt: attempt, records: records)
    }

    private func store(_ bytes: Bytes) throws(ConnectorError) -> Range<Int> {
        let (descriptor, start) = self.spool.withLock { spool in
            defer { spool.byteCount += bytes.count }
            return (spool.descriptor, spool.byteCount)
        }
        var done = 0
        while done < bytes.count {
            let count = unsafe pwrite(descriptor, bytes.base + done, bytes.count - done, start + done)
            guard count > 0 else { throw self.target.error(self.fileError) }
            done += count
        }
        return start..<start + done
    }

    func commit(_ parts: [SinkPart]) throws(ConnectorError) {
        let spool = self.spool.withLock { $0 }
        guard !spool.isCommitted else { return }
        let id = ConnectorCaller.current?.outputID.map { "weir-\($0)-\(self.target.address.name)" }
        let session = MarkedSession(self.target, id: id, isOfStream: false)
        do throws(PostgresError) {
            var pieces: [Range<Int>] = []
            for part in parts.sorted(by: { $0.partition < $1.partition }) {
                guard let known = spool.parts[part.token] else { throw LineChunk.damaged }
                pieces += known
            }
            _ = try self.target.address.outage.waiting { () throws(PostgresError) in
                var rest = pieces[...]
                return try session.deliver(1, recorded: nil) { text throws(PostgresError) in
                    guard let piece = rest.popFirst() else { return false }
                    guard text.reserve(piece.count) else { throw LineChunk.damaged }
                    let count = unsafe pread(
                        spool.descriptor,
                        text.cells.base + text.count,
                        piece.count,
                        piece.lowerBound
                    )
                    guard count == piece.count else { throw self.fileError }
                    text.count += count
                    return true
                }
            }
        } catch {
            // If the outcome is unknown, the marker remains as the only record of it.
            if id == nil, !error.isTransient, error != .interrupted, case .success = Result(catching: session.peek) {
                session.forget()
            }
            throw self.target.error(error)
        }
        if id == nil { session.forget() }
        self.spool.withLock { $0.isCommitted = true }
        self.abort()
    }

    func abort() {
        let descriptor = self.spool.withLock { exchange(&$0.descriptor, with: -1) }
        if descriptor >= 0 { close(descriptor) }
    }

    private final class Writer: SinkWriter {
        private let sink: PostgresBatchSink
        private let partition: Int
        private let attempt: Int
        private let records: RecordLineEncoder?
        private var text = TextWriter()
        private var pieces: [Range<Int>] = []

        init(_ sink: PostgresBatchSink, partition: Int, attempt: Int, records: RecordLineEncoder?) {
            (self.sink, self.partition, self.attempt, self.records) = (sink, partition, attempt, records)
        }

        func write(_ bytes: UnsafeRawBufferPointer) throws(ConnectorError) {
            unsafe self.text.append(buffer: bytes)
            guard !self.text.isTooLong else { throw self.sink.target.error(LineChunk.damaged) }
            if self.text.count >= PostgresBatchSink.pieceBytes { try self.flush() }
        }

        private func flush() throws(ConnectorError) {
            self.pieces.append(try self.sink.store(self.records?.output(for: self.text.bytes) ?? self.text.bytes))
            self.text.count = 0
        }

        func finish() throws(ConnectorError) -> SinkPart {
            try self.flush()
            let pieces = self.pieces
            let token = self.sink.spool.withLock { spool in
                let token = "part-\(spool.parts.count)"
                spool.parts[token] = pieces
                return token
            }
            return SinkPart(
                partition: self.partition,
                attempt: self.attempt,
                bytes: Int64(pieces.reduce(0) { $0 + $1.count }),
                token: token
            )
        }

        /// Does nothing, because a commit reads only the parts that it is given.
        func discard() {}
    }
}
