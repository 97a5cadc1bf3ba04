package import Environment
package import JobsCore
internal import Locks
internal import NIOCore
package import SecureChannels
internal import WireFormat

/// The manager's side of the connections to the workers of one job.
///
/// ## Order of calls
/// Call `listen` once, and ``close()`` last. The closures are called on the transport's thread and must not block.
package final class WorkerListener: Sendable {
    /// The callbacks for worker connections.
    package struct Events: Sendable {
        /// Called with each message from a worker, except the initial `join`, which the listener handles itself.
        package let receive: @Sendable (WorkerMessage, WorkerID) -> Void
        /// Called with the reason when the connection of a worker has ended.
        package let lose: @Sendable (WorkerID, String) -> Void
        /// Logs a human-readable message.
        package let note: @Sendable (String) -> Void

        package init(
            receive: @escaping @Sendable (WorkerMessage, WorkerID) -> Void,
            lose: @escaping @Sendable (WorkerID, String) -> Void,
            note: @escaping @Sendable (String) -> Void
        ) {
            self.receive = receive
            self.lose = lose
            self.note = note
        }
    }

    private struct Member {
        let link: MessageLink

        /// The host name or address that other workers use to connect to this worker.
        let host: String
        let port: Int
    }

    private let transport: Transport
    private let token: JobToken
    private let events: Events
    private let description: [UInt8]
    private let members = Mutex<[WorkerID: Member]>([:])

    /// Creates a listener that accepts workers that present the given token, and sends each of them the job's
    /// description.
    ///
    /// `security` is this node's TLS configuration, if the cluster has one.
    package init(token: JobToken, description: JobDescription, security: NodeTLS?, events: Events) {
        self.transport = Transport(security)
        self.token = token
        self.events = events
        self.description = ManagerMessage.job(description).bytes
    }

    /// Starts accepting connections and returns the port.
    package func listen(on host: String) throws(EnvironmentError) -> Int {
        try self.transport.listen(on: host) { self.makeInput() }
    }

    package func send(_ message: ManagerMessage, to worker: WorkerID) {
        self.members.withLock { $0[worker]?.link }?.send(message.bytes)
    }

    /// Returns the address on which a worker accepts connections from other workers, or nil if it is not connected.
    package func address(of worker: WorkerID) -> WorkerAddress? {
        self.members.withLock { $0[worker] }.map { member in
            WorkerAddress(place: worker.place, host: member.host, port: member.port)
        }
    }

    /// Closes all connections.
    package func close() {
        // Messages that are sent after this are dropped.
        self.members.withLock { $0 = [:] }
        self.transport.close()
    }

    private func makeInput() -> MessageAssembler {
        let connection = WorkerConnection()
        return MessageAssembler(
            isFirstLimited: true,
            MessageAssembler.Receiver(
                open: { connection.link = $0 },
                take: { try self.take(WorkerMessage(received: $0), from: connection) },
                close: { self.close(connection, $0) }
            )
        )
    }

    private func take(_ message: WorkerMessage, from connection: WorkerConnection) throws {
        if let worker = connection.worker { return self.events.receive(message, worker) }
        guard case .join(let token, let worker, let host, let port) = message, token == self.token,
            let link = connection.link
        else { throw ExchangeError.otherJob }
        let isNew = self.members.withLock { members in
            guard members[worker] == nil else { return false }
            members[worker] = Member(link: link, host: host, port: port)
            return true
        }
        guard isNew else { throw ExchangeError.unexpected(.join) }
        connection.worker = worker
        link.send(self.description)
    }

    private func close(_ connection: WorkerConnection, _ reason: String) {
        guard let worker = connection.worker else {
            return self.events.note("dropped a connection that is not from a worker: \(reason)")
        }
        _ = self.members.withLock { $0.removeValue(forKey: worker) }
        self.events.lose(worker, reason)
    }
}

/// The state of one connection, before and after its worker is identified.
///
/// Isolation: the transport's thread.
private final class WorkerConnection {
    var link: MessageLink?
    var worker: WorkerID?
}
