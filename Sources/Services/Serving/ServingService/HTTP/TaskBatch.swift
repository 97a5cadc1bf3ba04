internal import ActorService
internal import Engine
internal import NIOCore

/// A batch of requests that an event loop has read from several sockets and submits to a scheduler shard together.
///
/// Batching amortises the cost of locks and clock reads, and the responses are sent in a burst that wakes a client only
/// once.
///
/// SAFETY: Only its event loop uses it.
final class TaskBatch: @unchecked Sendable {
    private let loop: any EventLoop
    private var system: TransientSystem?

    /// The pending tasks, at most one for each connection of the loop.
    private var tasks: [TaskRequest] = []

    init(on loop: any EventLoop) { self.loop = loop }

    /// Adds a task to the batch, which starts after the event loop has read all ready sockets.
    func add(_ task: consuming TaskRequest, to system: TransientSystem) {
        if self.system == nil {
            self.system = system
            self.loop.execute { self.start() }
        }
        if self.system === system { self.tasks.append(task) } else { system.start(task) }
    }

    private func start() {
        var tasks: [TaskRequest] = []
        tasks.reserveCapacity(self.tasks.count)
        self.system.take()?.start(exchange(&self.tasks, with: tasks))
    }
}
