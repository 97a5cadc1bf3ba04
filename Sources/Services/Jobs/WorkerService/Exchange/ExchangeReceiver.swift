internal import WireFormat

/// A handler for an incoming connection from another worker.
///
/// The first frame must identify the region. Otherwise the connection is dropped and the job's manager is notified.
///
/// Isolation: see ``ConnectionEnd``.
final class ExchangeReceiver: ConnectionEnd {
    /// The context that a worker provides to its incoming connections.
    struct Context: Sendable {
        let token: JobToken
        /// A function that returns the maximum batch size.
        ///
        /// It is called for each new connection.
        let batchBytesLimit: @Sendable () -> Int
        /// A function that handles a connection's join frame and returns the receiver for all subsequent frames.
        let join: @Sendable (ExchangeFrame, any ExchangeConnection) throws(ExchangeError) -> any FrameReceiver
        /// A function that logs a human-readable message.
        let note: @Sendable (String) -> Void
    }

    private let context: Context
    private var connection: (any ExchangeConnection)?
    private var receiver: (any FrameReceiver)?

    init(_ context: Context) {
        self.context = context
    }

    var token: JobToken { self.context.token }

    var batchBytesLimit: Int { self.context.batchBytesLimit() }

    func open(_ connection: any ExchangeConnection) { self.connection = connection }

    func check(_ frame: ExchangeFrame) throws(ExchangeError) {
        if let receiver = self.receiver { return try receiver.check(frame) }
        guard frame.kind == .join else { throw .unexpected(frame.kind) }
    }

    func take(_ frame: ExchangeFrame, _ batch: RecordBatch?) throws(ExchangeError) {
        if let receiver = self.receiver { return try receiver.take(frame, batch) }
        guard let connection = self.connection else { throw .unexpected(frame.kind) }
        self.receiver = try self.context.join(frame, connection)
    }

    func lose(_ error: ExchangeError?) {
        if let error, !error.isBreak, let peer = self.connection?.peer {
            self.context.note("dropped a connection from \(peer): \(error)")
        }
        self.receiver?.lose(error.map { "\($0)" } ?? "the peer closed it")
        self.receiver = nil
    }
}

/// A receiver for the frames that one remote worker sends within a region.
///
/// Isolation: the thread that reads the connection.
protocol FrameReceiver: AnyObject {
    /// Validates a frame's header before its rows are read.
    func check(_ frame: ExchangeFrame) throws(ExchangeError)

    func take(_ frame: ExchangeFrame, _ batch: RecordBatch?) throws(ExchangeError)

    /// Handles the end of the connection.
    ///
    /// This is called once, as the last call.
    func lose(_ reason: String)
}
