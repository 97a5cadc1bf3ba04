package import Environment
internal import Locks
package import SecureChannels
internal import WireFormat

/// The manager's end of the connection to the single worker that runs a program with streams.
///
/// ## Order of calls
/// Call `listen` once, and ``close()`` last but not from a closure. The closures are called on the transport's thread
/// and must not block.
package final class ProgramListener: Sendable {
    private let transport: Transport
    private let token: JobToken
    private let incarnation: Int
    private let firstCommands: [ProgramCommand]
    private let isShared: Bool
    private let receive: @Sendable (ProgramEvent, _ reply: @escaping @Sendable (ProgramCommand) -> Void) -> Void
    private let link = Mutex<MessageLink?>(nil)

    /// Creates a listener that accepts only the worker that presents the given token.
    ///
    /// `firstCommands` are sent when the worker has connected. `receive` is called with each of the worker's messages
    /// after the first, and with a function for replying. `isShared` is for a worker that may share its process.
    package init(
        token: JobToken,
        incarnation: Int,
        firstCommands: [ProgramCommand],
        security: NodeTLS?,
        isShared: Bool = false,
        receive: @escaping @Sendable (ProgramEvent, _ reply: @escaping @Sendable (ProgramCommand) -> Void) -> Void
    ) {
        (self.transport, self.isShared) = (Transport(security, sharesThread: isShared), isShared)
        self.token = token
        self.incarnation = incarnation
        self.firstCommands = firstCommands
        self.receive = receive
    }

    /// Starts accepting connections and returns the port.
    package func listen(on host: String) throws(EnvironmentError) -> Int {
        try self.transport.listen(on: host) { self.makeInput() }
    }

    package func send(_ order: ProgramCommand) { self.link.withLock { $0 }?.send(order.bytes) }

    /// Closes the connection, which makes the worker exit.
    package func close() {
        // Late replies to the worker are dropped.
        self.link.withLock { $0 = nil }
        self.transport.close()
    }

    private func makeInput() -> MessageAssembler {
        let connection = AcceptedLink()
        return MessageAssembler(
            isFirstLimited: true,
            hasHeartbeat: !self.isShared,
            MessageAssembler.Receiver(
                open: { connection.link = $0 },
                take: { try self.take(ProgramEvent(received: $0), from: connection) },
                // No action is needed, because the worker's node reports the worker's exit.
                close: { _ in connection.link = nil }
            )
        )
    }

    private func take(_ event: ProgramEvent, from connection: AcceptedLink) throws {
        guard !connection.isKnown else {
            self.receive(event) { self.send($0) }
            if case .ended = event { connection.link?.close() }
            return
        }
        guard case .join(self.token, self.incarnation) = event, let link = connection.link else {
            throw ExchangeError.otherJob
        }
        let isFirst = self.link.withLock { held in
            defer { held = held ?? link }
            return held == nil
        }
        guard isFirst else { throw ExchangeError.otherJob }
        connection.isKnown = true
        for order in self.firstCommands { link.send(order.bytes) }
    }
}
