package import Columns
internal import ConnectorKit
internal import Environment
internal import Platform
package import PythonProtocol
package import WireFormat

/// A Python process, which answers one request at a time.
///
/// Isolation: one thread at a time.
// SAFETY: a pool hands a child to one thread, and no other thread uses it until it has been returned.
package final class PythonChild: @unchecked Sendable {
    /// The time that imports and constructors may take, which includes the download of a model.
    package static let loadingMilliseconds: Int64 = 600_000

    /// The size of the largest body that is copied behind its header.
    private static let joinedBytesLimit: Int = 256 << 10

    /// The packages on PyPI whose names differ from those of their modules.
    private static let packages: [String: String] = [
        "sklearn": "scikit-learn", "yaml": "PyYAML", "cv2": "opencv-python", "PIL": "pillow", "bs4": "beautifulsoup4",
        "dateutil": "python-dateutil", "psycopg2": "psycopg2-binary", "MySQLdb": "mysqlclient",
        "mysql": "mysql-connector-python",
    ]

    private let interpreter: String
    private let process: any PythonTransport

    /// Whether the process is waiting for a request, as opposed to dead or in an unknown state.
    private var isIdle: Bool = true

    /// The functions or the file system that the process has loaded.
    package var loaded: Set<String> = []

    /// A further reason to give up a request, besides the cancellation of the calling thread's job.
    package var isInterrupted: @Sendable () -> Bool

    package init(_ code: PythonCode, isInterrupted: @escaping @Sendable () -> Bool = { false }) throws(PythonFailure) {
        (self.interpreter, self.isInterrupted) = (try Self.allowedInterpreter(), isInterrupted)
        do {
            self.process = try PythonLauncher.start(self.interpreter)
        } catch {
            let help: String =
                "install Python 3.11 or later with the package pyarrow\(Self.place), or name another "
                + "interpreter with --python"
            throw PythonFailure(.missing, "cannot \(error.attempt): \(error.detail)", help: help)
        }
        let modules: [JSONValue.Member] = PythonPackage.files.map { .init($0.path, .string($0.text)) }
        let start = JSONValue(["package": .object(modules), "files": .string(code.files)])
        do { _ = try self.request(start, timeoutMilliseconds: Self.loadingMilliseconds) } catch {
            guard error.isProcessLost else { throw error }
            let help: String = "check that '\(self.interpreter)'\(Self.place) is Python 3.11 or later"
            throw .lost(error.message, help: help)
        }
    }

    /// The place at which something must be installed, as the end of a sentence.
    private static var place: String { PythonInterpreter.node.map { " on the node \($0)" } ?? "" }

    /// Returns the interpreter, or throws if this is a node that does not allow Python.
    package static func allowedInterpreter() throws(PythonFailure) -> String {
        guard !PythonInterpreter.isChosen, let node = PythonInterpreter.node else {
            return PythonInterpreter.chosen ?? "python3"
        }
        let help: String = "start every node with --python PATH, which lets jobs run any code as the node's user"
        throw PythonFailure(.missing, "the node \(node) does not allow Python", help: help)
    }

    package var isUsable: Bool { self.isIdle && !self.process.isReadable }

    /// Sends a request, and returns its reply; the timeout starts again whenever the process reports progress.
    package func request(
        _ header: JSONValue,
        body: Bytes? = nil,
        timeoutMilliseconds: Int64
    ) throws(PythonFailure) -> PythonReply {
        guard exchange(&self.isIdle, with: false) else { throw self.failure(.closed, timeoutMilliseconds) }
        let text = [UInt8](header.text.utf8)
        let sizes: UInt64 = UInt64(text.count) | UInt64(body?.count ?? 0) << 32
        // A single write wakes the process only once.
        let isJoined: Bool = (body?.count ?? 0) <= Self.joinedBytesLimit
        var head = TextWriter()
        for index in 0..<8 { head.append(byte: UInt8(truncatingIfNeeded: sizes >> (8 * index))) }
        for byte in text { head.append(byte: byte) }
        if isJoined, let body { head.append(body) }
        defer { extendLifetime(head) }
        for bytes in [head.bytes, isJoined ? nil : body].compactMap(\.self) {
            do {
                let part = unsafe UnsafeRawBufferPointer(start: bytes.base, count: bytes.count)
                try unsafe self.process.send(
                    part,
                    silenceMilliseconds: timeoutMilliseconds,
                    isCancelled: self.isCancelled
                )
            } catch {
                throw self.failure(error, timeoutMilliseconds)
            }
        }
        var reply: PythonReply
        repeat { reply = try self.receiveFrame(timeoutMilliseconds) } while reply.isProgress && !self.isCancelled()
        guard !reply.isProgress else { throw self.failure(.cancelled, timeoutMilliseconds) }
        self.isIdle = true
        guard var failure = reply.failure else { return reply }
        if let module = reply.missingModule, failure.kind == .missing {
            let name: String = Self.packages[module] ?? module.replacing("_", with: "-")
            let names: String = name == "pyarrow" ? name : "pyarrow \(name)"
            // The pip of a distribution's Python refuses to install anything.
            let command: String =
                reply.isOfManagedInterpreter
                ? "\(self.interpreter) -m venv venv && venv/bin/pip install \(names), and pass --python venv/bin/python"
                : "\(self.interpreter) -m pip install \(name)"
            failure.help = "install the package that provides it\(Self.place), as in: \(command)"
        }
        throw failure
    }

    private func isCancelled() -> Bool {
        self.isInterrupted() || Interruption.isRequested || ConnectorCaller.current?.isCancelled() == true
    }

    private func receiveFrame(_ timeout: Int64) throws(PythonFailure) -> PythonReply {
        let word: UInt64 = withExtendedLifetime(try self.receive(8, timeout)) { $0.bytes.word(at: 0) }
        let sizes = try PythonReply.sizes(word)
        let header: [UInt8] = withExtendedLifetime(try self.receive(sizes.header, timeout)) { $0.bytes.array }
        return try PythonReply(header: header, body: try self.receive(sizes.body, timeout))
    }

    private func receive(_ count: Int, _ timeout: Int64) throws(PythonFailure) -> Buffer {
        let buffer = Buffer(byteCount: count)
        let bytes = unsafe UnsafeMutableRawBufferPointer(start: buffer.base, count: count)
        do {
            try unsafe self.process.receive(into: bytes, silenceMilliseconds: timeout, isCancelled: self.isCancelled)
        } catch {
            throw self.failure(error, timeout)
        }
        return buffer
    }

    private func failure(_ interruption: AttachedProcess.Interruption, _ timeout: Int64) -> PythonFailure {
        let ending: String = self.process.end()
        switch interruption {
        case .cancelled: return PythonFailure(.cancelled, "the job was cancelled")
        case .closed:
            let help: String = "look for a crash in a native package, or for a lack of memory"
            return .lost("its Python process\(Self.place) \(ending)", help: help)
        case .silent:
            let message: String = "its Python process\(Self.place) did not respond in time, and was killed"
            return .lost(message, help: "raise the option timeout if a call may take that long")
        }
    }
}
