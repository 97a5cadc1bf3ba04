internal import CoreTypes
package import JobsCore
internal import Locks
internal import WireFormat

/// A plan that specifies which workers exchange records.
///
/// It is sent to each worker of a region (a set of subtasks that start together).
package struct ExchangePlan: Hashable, Sendable {
    package let region: RegionNumber

    /// The index of the worker that receives this plan.
    package let place: Int

    /// The stage whose subtasks receive records, which is meaningful only if there are `consumers`.
    package let stage: Int

    /// The worker index of each subtask that receives records, keyed by subtask index.
    ///
    /// Empty if the region's stage has no inputs.
    package let consumers: [Int: Int]

    /// The indexes of the workers that send records.
    package let producers: [Int]

    /// The stored shuffle outputs that this worker must send.
    ///
    /// `outputStages` holds the stage that produced each of them.
    package let outputs: [ShuffleOutput.ID]
    package let outputStages: [Int]

    /// The addresses on which the workers of the region listen.
    package let addresses: [WorkerAddress]

    /// The manager's decisions for the stage that receives records.
    package var directive: [UInt8] = []

    /// Creates a plan, by default for the exchange between a map and its reduce.
    package init(
        region: RegionNumber,
        place: Int,
        stage: Int = 1,
        consumers: [Int: Int],
        producers: [Int],
        outputs: [ShuffleOutput.ID] = [],
        outputStages: [Int]? = nil,
        addresses: [WorkerAddress]
    ) {
        self.region = region
        self.place = place
        self.consumers = consumers
        self.producers = producers
        self.outputs = outputs
        self.stage = stage
        self.outputStages = outputStages ?? outputs.map { _ in 0 }
        precondition(self.outputStages.count == outputs.count, "each output has a stage")
        self.addresses = addresses
    }

    /// The subtasks on other workers that receive records, in ascending order.
    var remoteConsumers: [Int] { self.consumers.filter { $0.value != self.place }.keys.sorted() }

    /// The other workers that send records to this worker.
    var remoteProducers: [Int] {
        self.consumers.values.contains(self.place) ? self.producers.filter { $0 != self.place } : []
    }
}

/// One worker's end of a region's exchange: the outlets to remote subtasks and the inboxes of local subtasks.
///
/// Isolation: any thread. Connections report on their own threads.
final class Exchange: ExchangeEnd {
    let plan: ExchangePlan
    private let token: JobToken
    private let outlets: [Outlet]
    private let inboxes: [Int: Inbox]

    /// The flow-control window, which limits the data in flight from each remote worker to each local subtask.
    let window: ExchangeWindow

    /// The workers that have connected.
    private let joined = Mutex<Set<Int>>([])
    private let connections = ExchangeConnections()

    init(_ plan: ExchangePlan, token: JobToken, outlets: [Outlet], inboxes: [Int: Inbox], windowBytes: Int) {
        self.plan = plan
        self.token = token
        self.outlets = outlets
        self.inboxes = inboxes
        self.window = ExchangeWindow(byteCount: windowBytes)
    }

    var region: RegionNumber { self.plan.region }

    var place: Int { self.plan.place }

    /// Connects asynchronously to the workers that receive records from this one.
    ///
    /// If a worker is unreachable, the outlets to it fail.
    func connect(_ transport: Transport) {
        for (place, outlets) in Dictionary(grouping: self.outlets, by: { self.plan.consumers[$0.channel] }) {
            guard let place, let address = self.plan.addresses.first(where: { $0.place == place }) else {
                preconditionFailure("a run's workers are known to each other")
            }
            transport.connect(
                to: address,
                makeEnd: { ExchangeOutput(self, peer: place, routes: outlets, token: self.token) }
            ) { error in
                let message = "cannot connect to worker \(place) at \(address.host):\(address.port): \(error)"
                for outlet in outlets { outlet.fail(JobFailure(.transient, message: message)) }
            }
        }
    }

    func add(_ connection: any ExchangeConnection) { self.connections.add(connection) }

    /// Does nothing, because a lost connection is reported to senders through their outlets.
    func lose(_ peer: Int, _ reason: String) {}

    /// Accepts a connection from another worker.
    func join(_ frame: ExchangeFrame, _ connection: any ExchangeConnection) throws(ExchangeError) -> BatchReceiver {
        guard frame.region == self.region else { throw .unknownRegion(frame.region) }
        let isNew = self.joined.withLock { $0.insert(frame.sender).inserted }
        guard isNew, self.plan.remoteProducers.contains(frame.sender) else { throw .unexpected(.join) }
        self.add(connection)
        return BatchReceiver(
            self.inboxes,
            self.window,
            of: frame.region,
            from: frame.sender,
            ExchangeSender(connection, region: self.region, place: self.place, token: self.token)
        )
    }

    /// Fails the local subtasks if any expected sender has not connected.
    func expectAll() {
        let missing = self.joined.withLock { joined in self.plan.remoteProducers.filter { !joined.contains($0) } }
        guard let place = missing.first else { return }
        let message = "worker \(place) did not connect to worker \(self.place) in time; check the network between them"
        for inbox in self.inboxes.values { inbox.fail(JobFailure(.transient, message: message)) }
    }

    /// Closes all connections when the region has ended.
    func close() { self.connections.close() }
}
