internal import Environment
internal import Platform
internal import WireFormat

/// The sending interface of a connection between two workers.
///
/// Isolation: any thread.
protocol ExchangeConnection: AnyObject, Sendable {
    /// A human-readable description of the other end.
    var peer: String { get }

    /// The link's transmission time in nanoseconds per byte, or nil if the link has not been the bottleneck recently.
    ///
    /// Read this only from work that runs on the writing thread.
    var linkCost: Double? { get }

    /// Schedules work to run soon on the writing thread.
    func schedule(_ work: @escaping @Sendable () -> Void)

    /// Writes all parts in order.
    ///
    /// Call this only from work that runs on the writing thread. A write failure is reported to the reader.
    func write(_ parts: [UnsafeRawBufferPointer])

    /// Closes the connection in both directions.
    func close()
}

/// A worker's handler for the frames of a connection.
///
/// Isolation: the reading thread.
protocol ConnectionEnd: AnyObject {
    var token: JobToken { get }

    /// The size of the largest batch that may arrive.
    var batchBytesLimit: Int { get }

    /// Handles the opening of the connection.
    ///
    /// This is the first call.
    func open(_ connection: any ExchangeConnection) throws(ExchangeError)

    /// Validates a frame's header before its rows are read.
    func check(_ frame: ExchangeFrame) throws(ExchangeError)

    func take(_ frame: ExchangeFrame, _ batch: RecordBatch?) throws(ExchangeError)

    /// Handles the end of the connection.
    ///
    /// This is the last call, and is made once. A nil error means that the peer closed the connection.
    func lose(_ error: ExchangeError?)
}

/// The source of a connection's bytes.
protocol ByteSource: AnyObject {
    /// Performs a scatter read of the available bytes into `buffer`, which may be empty, and optionally continues into
    /// `next`.
    ///
    /// Returns the number of bytes read, which is 0 if none are available or the input has ended.
    func read(
        into buffer: UnsafeMutableRawBufferPointer,
        then next: UnsafeMutableRawBufferPointer
    )
        throws(EnvironmentError) -> Int
}

/// A reader that passes the frames of a connection to its ``ConnectionEnd``.
///
/// Isolation: the reading thread.
final class ConnectionReader {
    private let connection: any ExchangeConnection
    private let end: any ConnectionEnd
    private var frames: FrameReader
    private var isLost = false

    init(_ connection: any ExchangeConnection, _ end: any ConnectionEnd) {
        self.connection = connection
        self.end = end
        self.frames = FrameReader(token: end.token, batchBytesLimit: end.batchBytesLimit)
        self.attempt { () throws(ExchangeError) in try end.open(connection) }
    }

    /// Processes all frames that are available from a source.
    func takeAll(from source: any ByteSource) {
        guard !self.isLost else { return }
        self.attempt { () throws(ExchangeError) in
            while let (frame, batch) = try self.frames.next(from: source, check: self.end.check) {
                try self.end.take(frame, batch)
            }
        }
    }

    private func attempt(_ work: () throws(ExchangeError) -> Void) {
        do {
            try work()
        } catch {
            self.lose(error)
        }
    }

    /// Ends the connection.
    ///
    /// A nil error means that the peer has closed it.
    func lose(_ error: ExchangeError?) {
        guard !self.isLost else { return }
        self.isLost = true
        // Close first, so that no thread keeps waiting for the socket.
        self.connection.close()
        self.end.lose(error)
    }
}
