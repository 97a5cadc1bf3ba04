internal import JobsCore
internal import Synchronization

/// One stepped worker's end of a region.
struct SteppedLinks: RegionLinks {
    typealias Way = SteppedWay

    let plan: ExchangePlan
    let ways: [SteppedWay]

    /// The inboxes of the local downstream subtasks, by subtask index.
    let inboxes: [Int: Inbox]

    /// Does nothing, because everything that was sent has already been delivered.
    func close() {}

    /// Fails the receivers that still expect input, because this worker has been lost.
    func breakOff() { for way in self.ways { way.breakOff("its sender was lost") } }

    /// Fails the routes to another worker that has been lost.
    func lose(_ place: Int) {
        for way in self.ways where self.plan.consumers[way.channel] == place { way.fail("worker \(place) was lost") }
    }
}

extension SteppedWay: RegionWay {}

/// A queue of a stepped worker's messages that have not been delivered to the job's manager yet.
final class SteppedNews: ManagerWay {
    private let messages = Mutex<[WorkerMessage]>([])

    func send(_ message: WorkerMessage) { self.messages.withLock { $0.append(message) } }

    func sendAndWait(_ message: WorkerMessage) { self.send(message) }

    /// Removes and returns the oldest message.
    func next() -> WorkerMessage? { self.messages.withLock { $0.isEmpty ? nil : $0.removeFirst() } }
}
