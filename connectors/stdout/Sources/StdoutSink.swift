public import ConnectorKit
private import Glibc
private import Synchronization

/// A batch sink that writes records to standard output as they arrive.
///
/// Output cannot be rolled back: the output of a failed job remains, and a retried attempt writes its records again.
/// Records from different partitions may be interleaved, but a record is never split.
public final class StdoutSink: Sink {
    /// The file descriptor to write to.
    private let descriptor: Int32

    /// The lock that is held while writing, so that the bytes of two partitions do not interleave.
    private let turn = Mutex(())

    /// Creates a sink that writes to `descriptor`, which the caller still owns.
    ///
    /// The default is standard output.
    init(descriptor: Int32 = STDOUT_FILENO) {
        self.descriptor = descriptor
    }

    public var summary: String { "standard output" }

    public func prepare() throws(ConnectorError) {
        // A closed pipe should cause an error instead of terminating the process.
        signal(SIGPIPE, SIG_IGN)
    }

    public func makeWriter(
        partition: Int,
        attempt: Int,
        contentType: SinkContent
    ) throws(ConnectorError) -> any SinkWriter {
        StdoutWriter(sink: self, partition: partition, attempt: attempt)
    }

    public func commit(_ parts: [SinkPart]) throws(ConnectorError) {}

    public func abort() {}

    fileprivate func write(_ bytes: [UInt8]) throws(ConnectorError) {
        try self.turn.withLock { _ throws(ConnectorError) in
            var written = 0
            while written < bytes.count {
                let rest = bytes[written...]
                let count = unsafe rest.withUnsafeBytes { buffer in
                    unsafe Glibc.write(self.descriptor, buffer.baseAddress, buffer.count)
                }
                if count > 0 {
                    written += count
                } else {
                    try self.wait(code: errno, byteCount: rest.count)
                }
            }
        }
    }

    /// Waits until a failed write can be retried, or throws if the error is permanent.
    private func wait(code: Int32, byteCount: Int) throws(ConnectorError) {
        switch code {
        case EINTR:
            return
        case EAGAIN:
            // Another program has made the descriptor non-blocking, which happens with shared terminals.
            var request = pollfd(fd: self.descriptor, events: Int16(POLLOUT), revents: 0)
            unsafe poll(&request, 1, -1)
        case EPIPE:
            let message =
                "cannot write \(byteCount) bytes to standard output: the reader has closed the pipe (EPIPE); make sure "
                + "that it reads all of the output, or write to a (distributed-path …)"
            throw ConnectorError(.reader, retry: .never, message)
        default:
            let reason = unsafe strerror(code).map { unsafe String(cString: $0) } ?? "errno \(code)"
            let (name, advice) = Self.advice(for: code)
            let message = "cannot write \(byteCount) bytes to standard output: \(reason) (\(name)); \(advice)"
            throw ConnectorError(.external, retry: .never, message)
        }
    }

    private static func advice(for code: Int32) -> (name: String, advice: String) {
        switch code {
        case ENOSPC: ("ENOSPC", "free some space on the destination disk, or redirect the output elsewhere")
        case EDQUOT: ("EDQUOT", "free some space within the destination's quota, or redirect the output elsewhere")
        case EFBIG: ("EFBIG", "raise the file size limit (ulimit -f)")
        case EBADF: ("EBADF", "standard output is closed; redirect it to a file or a pipe")
        case EIO: ("EIO", "check the destination disk or terminal")
        default: ("errno \(code)", "check where the output is redirected")
        }
    }
}

/// A writer that buffers one partition's records and writes them to standard output in batches.
final class StdoutWriter: SinkWriter {
    private static let bufferLimit = 64 * 1_024

    private let sink: StdoutSink
    private let partition: Int
    private let attempt: Int
    private var buffer: [UInt8] = []
    private var bytes: Int64 = 0

    init(sink: StdoutSink, partition: Int, attempt: Int) {
        self.sink = sink
        self.partition = partition
        self.attempt = attempt
    }

    func write(_ bytes: UnsafeRawBufferPointer) throws(ConnectorError) {
        if self.buffer.count + bytes.count > Self.bufferLimit { try self.flush() }
        unsafe self.buffer.append(contentsOf: bytes)
        self.bytes += Int64(bytes.count)
        if self.buffer.count > Self.bufferLimit { try self.flush() }
    }

    func finish() throws(ConnectorError) -> SinkPart {
        try self.flush()
        return SinkPart(partition: self.partition, attempt: self.attempt, bytes: self.bytes, token: "")
    }

    func discard() {
        self.buffer = []
    }

    func flush() throws(ConnectorError) {
        try self.sink.write(self.buffer)
        self.buffer.removeAll(keepingCapacity: true)
    }
}
