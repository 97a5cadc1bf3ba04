internal import Locks
internal import Platform
package import SecureChannels
internal import WireFormat

/// A worker's connection to the manager of its program.
///
/// ## Order of calls
/// Call ``connect()`` once. The closures are called on the transport's thread and must not block.
package final class ProgramLink: Sendable {
    private let transport: Transport
    private let manager: WorkerAddress
    private let greeting: ProgramEvent
    private let receive: @Sendable (ProgramCommand) -> Void
    private let end: @Sendable (String) -> Void
    private let link = Mutex<MessageLink?>(nil)
    private let deferred = Mutex<[[UInt8]]>([])
    private let isFinishing = Atomic(false)
    private let closed = Wakeup()

    /// Whether the program shares its process, whose cost when idle is mostly that of its links.
    private let isShared: Bool = Tenant.current != nil

    private static let deferredLimit = 64

    /// How long the last event waits for its acknowledgement, which the managers of earlier releases may not send.
    private static let acknowledgementMilliseconds: Int64 = 8_000

    /// Creates a link that is not connected yet.
    ///
    /// - Parameters:
    ///   - manager: The address on which the manager listens.
    ///   - token: The secret that the program's workers share.
    ///   - incarnation: The incarnation of this worker.
    ///   - security: The TLS configuration of the node that this process works for.
    ///   - receive: Called with each command from the manager.
    ///   - end: Called with the reason when the connection has ended or could not be opened.
    package init(
        manager: (host: String, port: Int),
        token: JobToken,
        incarnation: Int,
        security: NodeTLS?,
        receive: @escaping @Sendable (ProgramCommand) -> Void,
        end: @escaping @Sendable (String) -> Void
    ) {
        self.transport = Transport(security, sharesThread: self.isShared)
        self.manager = WorkerAddress(place: 0, host: manager.host, port: manager.port)
        self.greeting = .join(token, incarnation: incarnation)
        self.receive = receive
        self.end = end
    }

    package func connect() {
        self.transport.connect(to: self.manager, makeEnd: { self.makeInput() }) { error in
            self.end("cannot connect to the job's manager: \(error)")
        }
    }

    private func makeInput() -> MessageAssembler {
        MessageAssembler(
            isFirstLimited: false,
            hasHeartbeat: !self.isShared,
            MessageAssembler.Receiver(
                open: { link in
                    self.link.withLock { $0 = link }
                    link.send(self.greeting.bytes)
                },
                take: { self.receive(try ProgramCommand(MessageSections($0).body)) },
                close: { self.isFinishing.load(ordering: .acquiring) ? self.closed.signal() : self.end($0) }
            )
        )
    }

    /// Sends an event, or lets it wait for the next one, so that both wake the manager only once.
    package func send(_ event: ProgramEvent, canWait: Bool = false) {
        let count = self.deferred.withLock { messages in
            messages.append(event.encoded())
            return messages.count
        }
        if !canWait || count >= Self.deferredLimit { self.flush() }
    }

    private func flush() {
        let link = self.link.withLock { $0 }
        self.deferred.withLock {
            if !$0.isEmpty, case let messages = exchange(&$0, with: []) { link?.send(all: messages) }
        }
    }

    /// Sends the last event, and waits until the manager has acknowledged it by closing the connection.
    ///
    /// The node reports this process's exit on another connection, so that report could otherwise arrive first. Do not
    /// call this from one of the closures.
    package func finish(with event: ProgramEvent) {
        self.isFinishing.store(true, ordering: .releasing)
        self.flush()
        guard self.link.withLock({ $0 })?.sendAndWait(event.encoded()) == true else { return }
        self.closed.wait(milliseconds: Self.acknowledgementMilliseconds)
    }

    /// Closes the connection; do not call this from one of the closures.
    package func close() {
        self.isFinishing.store(true, ordering: .releasing)
        self.link.withLock { $0 = nil }
        self.transport.close()
    }

    /// Calls `body` periodically on the transport's thread.
    package func every(milliseconds: Int64, _ body: @escaping @Sendable () -> Void) {
        self.transport.every(milliseconds: milliseconds, body)
    }
}
