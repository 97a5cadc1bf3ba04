internal import JobsCore
internal import WireFormat

/// One worker's endpoint for the connections of a region (a set of subtasks that start together).
protocol ExchangeEnd: AnyObject, Sendable {
    var region: RegionNumber { get }

    /// The index of this worker.
    var place: Int { get }

    /// Registers a connection, which is closed with the region.
    func add(_ connection: any ExchangeConnection)

    /// Reports that the connection to another worker has ended.
    func lose(_ peer: Int, _ reason: String)
}

/// The route to a subtask in another process.
protocol ExchangeRoute: AnyObject, Sendable {
    /// The channel number in the route's frames.
    var channel: Int { get }

    /// Attaches the sender once the connection is open.
    func attach(_ sender: ExchangeSender)

    /// Applies the flow-control window that the receiver has granted.
    func promise(_ window: ExchangeWindow)

    /// Records that the receiving subtask has consumed `byteCount` bytes.
    ///
    /// Returns false if that is more than was sent.
    func take(byteCount: Int) -> Bool

    /// Marks the route as failed, so that nothing more can be sent.
    func fail(_ failure: JobFailure)
}

/// A handler for the flow-control replies on an outgoing connection to another worker.
///
/// Isolation: see ``ConnectionEnd``.
final class ExchangeOutput: ConnectionEnd {
    private let end: any ExchangeEnd
    private let peer: Int
    private let routes: [Int: any ExchangeRoute]
    let token: JobToken

    /// The maximum size of an incoming batch, which is zero because no batches arrive in this direction.
    let batchBytesLimit = 0

    /// Creates a handler for the routes that lead to the worker `peer`.
    init(_ end: any ExchangeEnd, peer: Int, routes: [any ExchangeRoute], token: JobToken) {
        self.end = end
        self.peer = peer
        self.routes = Dictionary(uniqueKeysWithValues: routes.map { ($0.channel, $0) })
        self.token = token
    }

    /// Joins the region and attaches the routes to the connection.
    func open(_ connection: any ExchangeConnection) {
        self.end.add(connection)
        let sender = ExchangeSender(connection, region: self.end.region, place: self.end.place, token: self.token)
        sender.sendJoin()
        for route in self.routes.values { route.attach(sender) }
    }

    func check(_ frame: ExchangeFrame) {}

    func take(_ frame: ExchangeFrame, _ batch: RecordBatch?) throws(ExchangeError) {
        guard frame.region == self.end.region else { throw .unknownRegion(frame.region) }
        guard let route = self.routes[frame.channel] else { throw .unknownChannel(frame.channel) }
        switch frame.kind {
        case .window: route.promise(ExchangeWindow(byteCount: frame.payloadBytes))
        case .taken:
            guard route.take(byteCount: frame.payloadBytes) else {
                throw .windowExceeded(byteCount: frame.payloadBytes)
            }
        case .join, .batch, .end, .slice, .timed, .external, .watermark, .idle, .tick, .notice, .barrier:
            throw .unexpected(frame.kind)
        }
    }

    func lose(_ error: ExchangeError?) {
        let reason = error.map { "\($0)" } ?? "the peer closed it"
        let message = "the connection to worker \(self.peer) was lost: \(reason)"
        self.end.lose(self.peer, reason)
        for route in self.routes.values { route.fail(JobFailure(.transient, message: message)) }
    }
}
