internal import JobsCore
internal import Locks

/// A simulated worker's endpoint for the links of a region.
struct SteppedLinks: RegionLinks {
    typealias Route = SteppedRoute

    let plan: ExchangePlan
    let routes: [SteppedRoute]

    /// The inboxes of the local downstream subtasks, by subtask index.
    let inboxes: [Int: Inbox]

    /// Does nothing, because everything that was sent has already been delivered.
    func close() {}

    /// Fails the receivers that still expect input, because this worker has been lost.
    func breakOff() { for route in self.routes { route.breakOff("its sender was lost") } }

    /// Fails the routes to another worker that has been lost.
    func lose(_ place: Int) {
        for route in self.routes where self.plan.consumers[route.channel] == place {
            route.fail("worker \(place) was lost")
        }
    }
}

extension SteppedRoute: RegionRoute {}

/// A queue of a simulated worker's messages that have not been delivered to the job's manager yet.
final class SteppedMessageQueue: ManagerRoute {
    private let messages = Mutex<[WorkerMessage]>([])

    func send(_ message: WorkerMessage) { self.messages.withLock { $0.append(message) } }

    func sendAndWait(_ message: WorkerMessage) { self.send(message) }

    /// Removes and returns the oldest message.
    func next() -> WorkerMessage? { self.messages.withLock { $0.isEmpty ? nil : $0.removeFirst() } }
}
