package import ConnectorKit
internal import CoreTypes
private import Glibc
private import Locks
internal import PathCalls

/// A pipe that is accessed by path: a FIFO, `/dev/stdin`, or a process substitution such as `/dev/fd/63`.
enum NamedPipe {
    /// The pipes that this process has opened.
    ///
    /// Opening a pipe twice is an error, because the second reader would silently miss the data consumed by the first.
    private static let opened = Mutex<Set<FileIdentity>>([])

    static func exists(at path: String) -> Bool { (try? FileStatus(of: path))?.kind == .pipe }

    /// Opens the pipe without waiting for a writer, and throws if this process has opened it before.
    static func open(_ path: String) throws(ConnectorError) -> Int32 {
        if let identity = (try? FileStatus(of: path))?.identity {
            if Self.isStandardInput(identity) { try StandardInput.take(for: "an earlier reader of '\(path)'") }
            guard Self.opened.withLock({ $0.insert(identity).inserted }) else {
                let message =
                    "cannot read '\(path)' a second time: it is a pipe; write its content to a file first, and read "
                    + "that"
                throw ConnectorError(.user, retry: .never, message)
            }
        }
        guard !GuardedPaths.include(path) else { throw SystemFailure(code: EACCES).error("read '\(path)'") }
        let descriptor = PathCalls.open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK, 0)
        guard descriptor >= 0 else { throw SystemFailure.last.error("read '\(path)'") }
        return descriptor
    }

    private static func isStandardInput(_ identity: FileIdentity) -> Bool {
        var status = stat()
        guard unsafe fstat(STDIN_FILENO, &status) == 0 else { return false }
        return identity == FileIdentity(device: UInt64(status.st_dev), number: UInt64(status.st_ino))
    }

    /// Opens the pipe for a batch job, and waits for a writer.
    static func makeReader(_ opening: SplitOpening) throws(ConnectorError) -> any SourceReader {
        try opening.makeReader(pipe: Self.openAndWait(opening.split.resource))
    }

    /// Opens the pipe, and waits for a writer.
    static func openAndWait(_ path: String) throws(ConnectorError) -> Int32 {
        let descriptor = try Self.open(path)
        // Until a writer has opened a FIFO, reading from it would report end of file.
        var request = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
        while unsafe poll(&request, 1, -1) < 0, errno == EINTR {}
        return descriptor
    }
}

/// A stream source that reads a single named pipe.
///
/// Records are delivered as they arrive.
struct NamedPipeStream: StreamSource {
    let path: String
    let encoding: TextEncoding?
    let ends: RecordEnds

    var summary: String { self.path }
    var isBounded: Bool { true }

    func enumerateSplits(framing: Framing, targetBytes: Int64) throws(ConnectorError) -> [Split] {
        [Split(id: SplitID(rawValue: 0), resource: self.path, start: 0, end: nil, weightBytes: 0)]
    }

    func makeReader(for split: Split, framing: Framing) throws(ConnectorError) -> any SourceReader {
        try NamedPipe.makeReader(SplitOpening(split: split, framing: framing, encoding: self.encoding))
    }

    func discoverSplits() throws(ConnectorError) -> [StreamSplit] { [StreamSplit(name: self.path, position: 0)] }

    func makeStreamReader(wake: @escaping @Sendable () -> Void) throws(ConnectorError) -> any StreamReader {
        try PipeReader.checkIsPlain(self.encoding, of: "'\(self.path)'")
        return PipeReader(ends: self.ends, name: "'\(self.path)'", encoding: self.encoding) {
            () throws(ConnectorError) in
            try NamedPipe.open(self.path)
        }
    }
}

extension FilesSource {
    package var sourceCapabilities: SourceCapabilities {
        SourceCapabilities {
            ($0.files, $0.variants.spooled) = (self, self.spooled)
            ($0.variants.readingPipes, $0.variants.pipeStream) = ({ self.readingPipes }, { self.pipeStream })
        }
    }

    package var readingPipes: any Source {
        var source = self
        source.readsPipes = true
        // A pipe belongs to this process.
        if self.patterns.contains(where: NamedPipe.exists) { source.nodes = nil }
        return source
    }

    package var pipeStream: (any StreamSource)? {
        guard self.readsPipes, self.delimiter == nil, self.remote == nil, self.patterns.count == 1,
            NamedPipe.exists(at: self.patterns[0])
        else { return nil }
        return NamedPipeStream(path: self.patterns[0], encoding: self.encoding, ends: self.ends)
    }

    /// Returns whether a split is a pipe.
    ///
    /// Pipes are listed with size 0, so most splits need no system call.
    func isPipe(_ split: Split) -> Bool {
        self.readsPipes && split.weightBytes == 0 && NamedPipe.exists(at: split.resource)
    }
}
