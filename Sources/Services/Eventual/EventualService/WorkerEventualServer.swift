internal import ClusterService
package import Engine
package import Environment
internal import FluentSyntax
internal import Locks
internal import Platform

/// A server that gives worker processes access to their parent process's eventually consistent data.
///
/// Each connection has its own thread and handles one call at a time. A frame consists of a four-byte length followed
/// by a call or a reply.
package final class WorkerEventualServer: Sendable {
    private final class Connection: Sendable {
        let socket: StreamSocket
        let thread = Mutex<PinnedThreads?>(nil)
        let hasEnded = Atomic(false)

        init(_ socket: StreamSocket) { self.socket = socket }

        func close() {
            self.socket.close()
            self.thread.withLock { $0 = nil }
        }
    }

    fileprivate static let service = "eventual"

    /// The maximum number of connections.
    ///
    /// A connection beyond this limit is closed immediately, and its call fails.
    private static let connectionsLimit = 1_024

    private let listener: ParentSocket
    private let thread: Mutex<PinnedThreads?>

    package init(_ store: LocalEventualStore) throws(EnvironmentError) {
        let listener = try ParentSocket(service: Self.service)
        self.listener = listener
        self.thread = Mutex(
            try PinnedThreads(count: 1, name: "weir-crdt", isPinned: false) { _ in Self.accept(on: listener, store) }
        )
    }

    package func close() {
        self.listener.close()
        self.thread.withLock { $0 = nil }
    }

    private static func accept(on listener: ParentSocket, _ store: LocalEventualStore) {
        var connections: [Connection] = []
        while let socket = listener.accept() {
            connections.removeAll { $0.hasEnded.load(ordering: .acquiring) }
            guard connections.count < self.connectionsLimit else { continue }
            let connection = Connection(socket)
            connections.append(connection)
            connection.thread.withLock { thread in
                thread = try? PinnedThreads(count: 1, name: "weir-crdt", isPinned: false) { [weak connection] _ in
                    Self.serve(socket, store)
                    socket.close()
                    connection?.hasEnded.store(true, ordering: .releasing)
                }
                if thread == nil { socket.close() }
            }
        }
        for connection in connections { connection.close() }
    }

    private static func serve(_ socket: StreamSocket, _ store: LocalEventualStore) {
        while let bytes = socket.readFrame(limit: RemoteCall.bytesLimit), let call = try? RemoteCall(bytes) {
            let reply = RemoteCall.encoded(Result { () throws(EvaluationError.Code) in try call.perform(on: store) })
            guard socket.writeFrame(reply) else { return }
        }
    }
}

extension RemoteEventualStore {
    private static let replyBytesLimit = 64 << 20
    private static let idleSockets = Mutex<[StreamSocket]>([])

    /// The store of this worker's parent process, which is a node or a program.
    ///
    /// It connects on first use.
    package static let ofParent: any EventualStore = RemoteEventualStore { call in
        let socket: StreamSocket
        do throws(EnvironmentError) {
            let idle = RemoteEventualStore.idleSockets.withLock { $0.popLast() }
            socket = if let idle { idle } else { try ParentSocket.connect(service: WorkerEventualServer.service) }
        } catch {
            return .failure(.node("the worker cannot access eventually consistent data: \(error.detail)"))
        }
        guard socket.writeFrame(call), let reply = socket.readFrame(limit: RemoteEventualStore.replyBytesLimit) else {
            return .failure(.unknownOutcome)
        }
        RemoteEventualStore.idleSockets.withLock { $0.append(socket) }
        return .success(reply)
    }
}
