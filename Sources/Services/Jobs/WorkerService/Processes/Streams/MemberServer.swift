package import ConnectorKit
internal import Environment
internal import Locks
internal import Platform
internal import Storage

/// A server that handles one worker's requests within a stream's manager.
///
/// On a dedicated thread, it reads the files of the checkpoint being restored and writes the output of the worker's
/// subtasks.
///
/// Isolation: any thread. Call `close` last.
final class MemberServer: Sendable {
    private let send: @Sendable (StreamWorkerCommand) -> Void
    private let thread: WorkThread

    /// The open writers and file, which only the server's thread uses.
    private let resources: Mutex<Resources>

    /// Creates a server that reads only files below `directory`, or no files if it is nil.
    init(
        endpoints: StreamEndpoints,
        directory: String?,
        send: @escaping @Sendable (StreamWorkerCommand) -> Void
    ) throws(EnvironmentError) {
        self.send = send
        self.thread = try WorkThread(name: "weir-relay")
        self.resources = Mutex(Resources(endpoints: endpoints, directory: directory, send: send))
    }

    /// Enqueues a request.
    ///
    /// Each thread of the worker waits for the reply before it sends another request.
    func add(_ number: UInt64, _ request: StreamWorkerRequest) {
        self.thread.post {
            let reply = self.resources.withLock { resources in
                do throws(ConnectorError) {
                    return try resources.reply(request)
                } catch {
                    return .failure(SentFailure(error))
                }
            }
            self.send(.reply(number, reply))
        }
    }

    /// Discards undelivered output, and returns when the thread has exited.
    func close() {
        self.thread.post { self.resources.withLock { $0.close() } }
        self.thread.drain()
        self.thread.close()
    }

    /// The resources that this process holds on behalf of the worker, namely its sink writers and the file that it is
    /// reading.
    private struct Resources {
        let endpoints: StreamEndpoints
        let directory: String?
        let send: @Sendable (StreamWorkerCommand) -> Void
        var writers: [Int: any StreamWriter] = [:]
        var file: (any DiskFile)?
        let block = OutputBlock()

        mutating func reply(_ request: StreamWorkerRequest) throws(ConnectorError) -> StreamWorkerReply {
            switch request {
            case .fileSize(let path):
                return .number(try self.withFile(path) { file throws(EnvironmentError) in try file.size })
            case .read(let path, let offset, let count):
                return .bytes(
                    try self.withFile(path) { file throws(EnvironmentError) in
                        try file.read(at: offset, count: count)
                    }
                )
            case .makeWriter(let number, let sink, let subtask, let content):
                try self.makeWriter(number, sink, subtask, content)
                return .number(0)
            case .write(let number, let records):
                self.block.removeAll()
                do {
                    try records.fill(self.block)
                } catch {
                    throw Self.protocolError
                }
                return .number(Int64(try self.writer(number).write(self.block, from: 0)))
            case .flush(let number): return .number(try self.writer(number).flush() ? 1 : 0)
            case .endEpoch(let number, let checkpoint): return .texts(try self.writer(number).endEpoch(checkpoint))
            case .serve(let sink, let message):
                guard let sharing = self.endpoints.sink(sink)?.capabilities.sharing else { throw Self.protocolError }
                try sharing.serve(message)
                return .number(0)
            case .hasKey(let sink):
                return .number(try self.endpoints.sink(sink)?.capabilities.hasKey?() == true ? 1 : 0)
            case .close(let number):
                self.writers.removeValue(forKey: number)?.close()
                return .number(0)
            }
        }

        private static var protocolError: ConnectorError {
            ConnectorError(
                .internal,
                retry: .never,
                "a worker requested a resource that does not exist; run the same version of weir on all nodes"
            )
        }

        private func writer(_ number: Int) throws(ConnectorError) -> any StreamWriter {
            guard let writer = self.writers[number] else { throw Self.protocolError }
            return writer
        }

        private mutating func makeWriter(
            _ number: Int,
            _ name: WrittenOutput.Sink,
            _ subtask: Int,
            _ content: SinkContent
        ) throws(ConnectorError) {
            guard self.writers[number] == nil, let sink = self.endpoints.sink(name) else { throw Self.protocolError }
            let send = self.send
            self.writers[number] = try sink.makeStreamWriter(subtask: subtask, content: content) {
                send(.wake(writer: number))
            }
        }

        /// Calls `body` with an open file.
        ///
        /// Only the most recently used file stays open, because files are read one at a time from start to end.
        private mutating func withFile<Result>(
            _ path: String,
            _ body: (any DiskFile) throws(EnvironmentError) -> Result
        ) throws(ConnectorError) -> Result {
            // Check only the part after the directory, whose own path may contain dots.
            guard let directory = self.directory, path.hasPrefix("\(directory)/"),
                !path.utf8.dropFirst(directory.utf8.count).split(separator: UInt8(ascii: "/"))
                    .contains(where: { $0.elementsEqual("..".utf8) })
            else { throw Self.protocolError }
            do {
                let file = self.file?.path == path ? self.file : nil
                let opened = try file ?? LocalDisk().openFile(path)
                self.file = opened
                return try body(opened)
            } catch {
                throw ConnectorError(.external, retry: .never, "\(error)")
            }
        }

        func close() {
            for writer in self.writers.values { writer.close() }
        }
    }
}

extension StreamEndpoints {
    /// Returns the sink with the given name, or nil if the stream has none.
    package func sink(_ name: WrittenOutput.Sink) -> (any StreamSink)? {
        switch name {
        case .output: self.sink
        case .alerts: self.alerts
        case .late: self.late
        case .deadLetters: self.deadLetters
        case .side(let name): self.sides.first { $0.name == name }?.sink
        }
    }

    /// All sinks, with their names in checkpoints.
    ///
    /// Side outputs are listed in definition order.
    package var sinks: [(name: WrittenOutput.Sink, sink: any StreamSink)] {
        let names: [WrittenOutput.Sink] =
            [.output, .alerts, .late, .deadLetters] + self.sides.map { .side($0.name) }
        return names.compactMap { name in self.sink(name).map { (name, $0) } }
    }
}
