internal import Environment

/// The environment in which a worker runs its regions (sets of subtasks that start together).
///
/// It provides either real threads and connections or a simulation of them.
protocol RegionHost {
    associatedtype Links: RegionLinks

    /// Creates the worker's end of a region without connecting it.
    ///
    /// The list of routes is empty if the worker sends nothing.
    func makeLinks(_ plan: ExchangePlan, _ routes: [Links.Route], of worker: Worker) -> Links

    /// Connects to the other workers of a region, all of which must already have opened their ends.
    func connect(_ links: Links)

    /// Starts the subtasks of a region.
    func start(_ worker: Worker) throws(EnvironmentError)
}

/// One worker's endpoint for the links between the workers of a region.
protocol RegionLinks: Sendable {
    associatedtype Route: RegionRoute

    /// Closes the links when the run has ended.
    func close()
}

/// The route to a subtask of another worker.
protocol RegionRoute: BatchTarget {
    /// The index of the receiving subtask.
    var channel: Int { get }

    init(channel: Int, producerCount: Int)
}

/// The route from a worker to the manager of its job.
///
/// Messages arrive in the order in which they are sent.
protocol ManagerRoute: Sendable {
    /// Sends a message without blocking.
    func send(_ message: WorkerMessage)

    /// Sends a message and waits until its delivery no longer depends on this worker, or until the connection ends.
    func sendAndWait(_ message: WorkerMessage)
}

extension Outlet: RegionRoute {}
extension Exchange: RegionLinks {
    typealias Route = Outlet
}
