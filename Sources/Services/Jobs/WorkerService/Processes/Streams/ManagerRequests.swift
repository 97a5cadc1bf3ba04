internal import ConnectorKit
internal import Environment
internal import Locks
internal import Platform

/// A worker's pending requests to its stream's manager.
///
/// Each request blocks a thread until the reply arrives.
///
/// Isolation: call ``ask(_:)`` from any thread except the transport's, on which the replies arrive.
final class ManagerRequests: Sendable {
    private struct Waiting {
        let wakeup = Wakeup()
        var reply: StreamWorkerReply?
    }

    private struct State {
        var lastNumber: UInt64 = 0
        var waiting: [UInt64: Waiting] = [:]
        var hasEnded = false
    }

    private let send: @Sendable (StreamWorkerEvent) -> Void
    private let state = Mutex(State())

    init(send: @escaping @Sendable (StreamWorkerEvent) -> Void) {
        self.send = send
    }

    /// Sends a request and waits for the reply.
    ///
    /// Throws if the reply is a failure or the connection has ended.
    func ask(_ request: StreamWorkerRequest) throws(ConnectorError) -> StreamWorkerReply {
        let asked = self.state.withLock { state -> (number: UInt64, wakeup: Wakeup)? in
            guard !state.hasEnded else { return nil }
            state.lastNumber += 1
            let waiting = Waiting()
            state.waiting[state.lastNumber] = waiting
            return (state.lastNumber, waiting.wakeup)
        }
        guard let asked else { throw Self.silence }
        self.send(.ask(asked.number, request))
        while true {
            let (reply, hasEnded) = self.state.withLock { state in
                let reply = state.waiting[asked.number]?.reply
                if reply != nil { state.waiting[asked.number] = nil }
                return (reply, state.hasEnded)
            }
            if case .failure(let failure) = reply { throw failure.error }
            if let reply { return reply }
            guard !hasEnded else { throw Self.silence }
            asked.wakeup.wait()
        }
    }

    private static var silence: ConnectorError {
        ConnectorError(.external, retry: .never, "lost the connection to the process that manages the stream")
    }

    func take(_ reply: StreamWorkerReply, to number: UInt64) {
        let wakeup = self.state.withLock { state in
            state.waiting[number]?.reply = reply
            return state.waiting[number]?.wakeup
        }
        wakeup?.signal()
    }

    /// Fails all pending and future requests.
    func end() {
        let wakeups = self.state.withLock { state in
            state.hasEnded = true
            return state.waiting.values.map(\.wakeup)
        }
        for wakeup in wakeups { wakeup.signal() }
    }
}

/// Read-only access to the disk of a stream's manager, where the checkpoints are stored.
struct ManagerDisk: ReadOnlyDisk {
    let requests: ManagerRequests

    func openFile(_ path: String) throws(EnvironmentError) -> any DiskFile {
        guard case .number(let size) = try self.ask(.fileSize(path), "open '\(path)'") else {
            throw Self.failure("open '\(path)'", Self.unexpectedReply)
        }
        return ManagerFile(disk: self, path: path, size: size)
    }

    func list(_ directory: String) throws(EnvironmentError) -> [String] { throw self.refusal("list '\(directory)'") }

    func refusal(_ attempt: String) -> EnvironmentError {
        let reason = "a worker has read-only access to the files of the stream's manager"
        return EnvironmentError(attempt, reason: .notPermitted, detail: reason)
    }

    fileprivate static let unexpectedReply = "the stream's manager sent an unexpected reply"

    fileprivate static func failure(_ attempt: String, _ detail: String) -> EnvironmentError {
        EnvironmentError("\(attempt) on the stream's manager", reason: .other(code: 0), detail: detail)
    }

    fileprivate func ask(
        _ request: StreamWorkerRequest,
        _ attempt: String
    ) throws(EnvironmentError) -> StreamWorkerReply {
        do {
            return try self.requests.ask(request)
        } catch {
            throw Self.failure(attempt, error.message)
        }
    }
}

private final class ManagerFile: ReadOnlyFile {
    private let disk: ManagerDisk
    let path: String
    let size: Int64

    init(disk: ManagerDisk, path: String, size: Int64) {
        self.disk = disk
        self.path = path
        self.size = size
    }

    func read(at offset: Int64, into buffer: UnsafeMutableRawBufferPointer) throws(EnvironmentError) -> Int {
        var filled = 0
        while filled < buffer.count {
            let count = min(buffer.count - filled, StreamWorkerRequest.readLimit)
            let request = StreamWorkerRequest.read(self.path, offset: offset + Int64(filled), count: count)
            guard case .bytes(let bytes) = try self.disk.ask(request, "read '\(self.path)'"), bytes.count <= count
            else {
                throw ManagerDisk.failure("read '\(self.path)'", ManagerDisk.unexpectedReply)
            }
            unsafe bytes.withUnsafeBytes { source in
                unsafe UnsafeMutableRawBufferPointer(rebasing: buffer[filled...]).copyMemory(from: source)
            }
            filled += bytes.count
            if bytes.count < count { break }
        }
        return filled
    }
}
