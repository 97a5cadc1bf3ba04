package import JobsCore
internal import Environment

/// A simulated worker without threads, connections or a clock, which the caller advances step by step.
///
/// It has the same regions and subtasks as a ``WorkerSession``, so a job can be run with different interleavings, each
/// of which is reproducible.
///
/// ## Order of calls
/// Call ``take(_:among:)`` and ``step(_:)`` in any order, and ``end()`` last. After that, the worker does nothing.
///
/// Isolation: one thread.
package final class SteppedWorker {
    package let id: WorkerID
    private let event = SteppedMessageQueue()
    private let regions: WorkerRegions<SteppedLinks>

    /// The subtasks of the regions that have started.
    private var subtasks: [SteppedSubtasks] = []
    private var hasEnded = false

    /// Creates a single-threaded worker that runs the `prepared` job.
    package init(_ id: WorkerID, _ prepared: PreparedJob) {
        self.id = id
        self.regions = WorkerRegions(prepared, threadCount: 1, manager: self.event)
        self.event.send(.ready(prepared.findOutputs()))
    }

    /// Removes and returns the oldest message for the job's manager.
    package func nextMessage() -> WorkerMessage? { self.hasEnded ? nil : self.event.next() }

    /// Runs one step of the subtask that `choice` selects.
    package func step(_ choice: Int) {
        let places = self.subtasks.flatMap { region in (0..<region.count).map { (region, $0) } }
        guard !self.hasEnded, !places.isEmpty else { return }
        let (region, subtask) = places[choice % places.count]
        region.step(subtask)
    }

    /// Handles a message from the manager.
    ///
    /// `others` holds the job's current workers by index.
    package func take(_ message: ManagerMessage, among others: [Int: SteppedWorker]) {
        guard !self.hasEnded else { return }
        do {
            try self.regions.take(message, by: Host(worker: self, others: others))
        } catch {
            preconditionFailure("the manager sends only valid messages: \(error)")
        }
    }

    private struct Host: RegionHost {
        let worker: SteppedWorker
        let others: [Int: SteppedWorker]

        func makeLinks(_ plan: ExchangePlan, _ routes: [SteppedRoute], of worker: Worker) -> SteppedLinks {
            SteppedLinks(plan: plan, routes: routes, inboxes: worker.inboxes)
        }

        func connect(_ links: SteppedLinks) {
            for route in links.routes {
                let peer = links.plan.consumers[route.channel].flatMap { self.others[$0] }
                route.connect(peer?.regions.links(of: links.plan.region)?.inboxes[route.channel])
            }
        }

        func start(_ worker: Worker) { self.worker.subtasks.append(worker.makeSteps()) }
    }

    /// Ends the worker as if its process were killed, without finishing any work.
    package func end() {
        self.hasEnded = true
        for links in self.regions.links { links.breakOff() }
        self.regions.end()
        self.subtasks = []
    }

    /// Fails the routes to another worker that has been lost.
    package func lose(_ place: Int) {
        for links in self.regions.links { links.lose(place) }
    }
}
