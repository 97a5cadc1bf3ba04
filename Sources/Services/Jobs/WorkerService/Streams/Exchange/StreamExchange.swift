internal import CoreTypes
internal import JobsCore
internal import Locks

/// One process's endpoint for a stream's inter-process connections, with one connection per pair and direction.
///
/// Isolation: any thread. Connections report on their own threads.
final class StreamExchange: ExchangeEnd {
    /// The region number that all streams use.
    ///
    /// It can be constant because a restarted stream has a new token, which distinguishes its frames from those of
    /// earlier runs.
    static let region = RegionNumber(rawValue: 1)

    private let channels: StreamChannels
    private let token: JobToken
    private let onLoss: @Sendable (String) -> Void
    private let joined = Mutex<Set<Int>>([])
    private let connections = ExchangeConnections()

    /// Creates an exchange.
    ///
    /// `onLoss` is called with a human-readable reason when a connection has ended, possibly more than once.
    init(_ channels: StreamChannels, token: JobToken, onLoss: @escaping @Sendable (String) -> Void) {
        self.channels = channels
        self.token = token
        self.onLoss = onLoss
    }

    var region: RegionNumber { Self.region }

    var place: Int { self.channels.share.place }

    func add(_ connection: any ExchangeConnection) { self.connections.add(connection) }

    /// Connects asynchronously to the other processes, each of which must be ready to accept the connection.
    func connect(_ transport: Transport, to addresses: [WorkerAddress]) {
        let routes = Dictionary(grouping: self.channels.outlets.values) { $0.place }
        for address in addresses where address.place != self.place {
            transport.connect(
                to: address,
                makeEnd: {
                    ExchangeOutput(self, peer: address.place, routes: routes[address.place] ?? [], token: self.token)
                }
            ) { error in
                self.onLoss("cannot connect to worker \(address.place) at \(address.host):\(address.port): \(error)")
            }
        }
    }

    /// Accepts a connection from another process.
    func join(_ frame: ExchangeFrame, _ connection: any ExchangeConnection) throws(ExchangeError) -> ElementReceiver {
        let peer = frame.sender
        guard frame.region == Self.region else { throw .unknownRegion(frame.region) }
        guard peer != self.place, self.channels.share.counts.indices.contains(peer),
            self.joined.withLock({ $0.insert(peer).inserted })
        else { throw .unexpected(.join) }
        self.add(connection)
        return ElementReceiver(
            self.channels.inputs(from: peer),
            ExchangeWindow(byteCount: StreamChannels.bytesLimit),
            sender: ExchangeSender(connection, region: Self.region, place: self.place, token: self.token)
        ) { self.lose(peer, $0) }
    }

    func lose(_ peer: Int, _ reason: String) {
        self.onLoss("the connection between workers \(self.place) and \(peer) was lost: \(reason)")
    }

    func close() { self.connections.close() }
}
