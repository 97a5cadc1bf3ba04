internal import CoreTypes
internal import DataCore
internal import DequeModule
package import Engine
internal import FluentSyntax

/// An event for a shard's tasks.
///
/// It may also be processed in a brief round, which runs inline on the caller's thread.
package enum TaskEvent: Sendable {
    case start(TaskRequest)
    case completed(ticket: Int64, CallOutcome)
}

/// The tasks that are in progress on a shard.
struct TaskTable {
    /// A task that has been suspended, either to wait or because it was preempted.
    ///
    /// Isolation: its shard.
    final class Suspended {
        let number: Int64
        let request: TaskRequest
        var clause: WaitingClause
        var address: TransientID?

        /// The request that the task awaits, and the time at which `await` fails.
        var awaited: (number: Int64, receiver: TransientID?, deadline: Int64)?
        var ticket: Int64?

        /// The replies that arrived before the task awaited them.
        var earlyReplies: [Int64: [UInt8]] = [:]

        init(_ number: Int64, _ request: TaskRequest, _ clause: WaitingClause) {
            (self.number, self.request, self.clause) = (number, request, clause)
        }
    }

    var all: [Int64: Suspended] = [:]
    var byAddress: [TransientID: Suspended] = [:]
    var byTicket: [Int64: Suspended] = [:]
    var ready = Deque<(task: Suspended, event: ClauseEvent)>()
    var preempted = Deque<Suspended>()

    /// A lower bound on the earliest task deadline.
    var nextDeadline: Int64?

    var hasWork: Bool { !self.ready.isEmpty || !self.preempted.isEmpty }
}

/// The scheduling of tasks.
///
/// New and woken tasks run first, and preempted tasks take turns at the end of each round.
extension TransientActors {
    /// The minimum interval between scans for expired deadlines.
    private static var scanMilliseconds: Int64 { 10 }

    mutating func take(_ event: TaskEvent) {
        switch event {
        case .start(let request) where request.deadline <= self.moment.now:
            self.effects.append(.finish(request.origin, TaskResult(.timedOut)))
        case .start(let request): self.conclude(self.shard.start(request), of: request, nil)
        case .completed(let ticket, let outcome):
            if self.wakeTask(ticket: ticket, with: .outcome(outcome)) { return }
            if let actor = self.tickets.removeValue(forKey: ticket) { self.wake(actor, with: .outcome(outcome)) }
        }
    }

    /// Resumes the tasks that were woken before this call.
    mutating func resumeReadyTasks() {
        for _ in 0..<self.tasks.ready.count {
            guard let (task, event) = self.tasks.ready.popFirst(), self.tasks.all[task.number] != nil else { continue }
            self.conclude(self.shard.resume(task: task.clause, with: event), of: task.request, task)
        }
    }

    /// Gives one preempted task its next time slice.
    mutating func resumePreemptedTask() {
        guard let task = self.tasks.preempted.popFirst(), self.tasks.all[task.number] != nil else { return }
        self.conclude(self.shard.resume(task: task.clause, with: nil), of: task.request, task)
    }

    /// Wakes the task that is waiting on the given ticket.
    ///
    /// Returns false if there is no such task.
    mutating func wakeTask(ticket: Int64, with event: ClauseEvent) -> Bool {
        guard let task = self.tasks.byTicket.removeValue(forKey: ticket) else { return false }
        task.ticket = nil
        self.tasks.ready.append((task, event))
        return true
    }

    /// Delivers an actor's reply to a task.
    ///
    /// Other signals, and replies to a task that has ended, are dropped.
    mutating func deliver(_ signal: Signal, toTask address: TransientID) {
        guard let task = self.tasks.byAddress[address], case .message(.message(let content, _), _) = signal,
            let reply = NumberedReply(content)
        else { return }
        if task.awaited?.number == reply.request {
            self.wake(task, with: .reply(reply.message))
        } else if task.earlyReplies.count < ActorLimits.effects {
            task.earlyReplies[reply.request] = reply.message
        }
    }

    /// Fails every task `await` that is waiting on an unreachable actor.
    mutating func failTasks(awaiting isLost: (TransientID) -> Bool, because reason: String) {
        for task in self.tasks.all.values.sorted(by: { $0.number < $1.number }) {
            guard let receiver = task.awaited?.receiver, isLost(receiver) else { continue }
            self.wake(task, with: .failure("\(self.types[receiver.type].name): \(reason)"))
        }
    }

    mutating func expireTasks() {
        let now = self.moment.now
        guard let due = self.tasks.nextDeadline, due <= now else { return }
        var next = Int64.max
        for task in self.tasks.all.values.sorted(by: { $0.number < $1.number }) {
            guard task.clause.taskDeadline > now else {
                self.remove(task)
                self.effects.append(.finish(task.request.origin, self.shard.abandon(task: task.clause, as: .timedOut)))
                continue
            }
            if let awaited = task.awaited, awaited.deadline <= now {
                self.wake(
                    task,
                    with: .outcome(.failure(.call(CallFailure(.timeout, "await: the actor did not reply in time"))))
                )
            }
            next = min(next, task.clause.taskDeadline, task.awaited?.deadline ?? .max)
        }
        self.tasks.nextDeadline = next == .max ? nil : max(next, now + Self.scanMilliseconds)
    }

    /// Interrupts all tasks when the program stops.
    package mutating func interruptTasks() -> [Effect] {
        let all = exchange(&self.tasks, with: TaskTable()).all.values.sorted { $0.number < $1.number }
        return all.map { .finish($0.request.origin, self.shard.abandon(task: $0.clause, as: .interrupted)) }
    }

    private mutating func wake(_ task: TaskTable.Suspended, with event: ClauseEvent) {
        task.awaited = nil
        self.tasks.ready.append((task, event))
    }

    private mutating func remove(_ task: TaskTable.Suspended) {
        self.tasks.all[task.number] = nil
        if let address = task.address { self.tasks.byAddress[address] = nil }
        if let ticket = task.ticket { self.tasks.byTicket[ticket] = nil }
        if self.tasks.all.isEmpty { self.tasks.nextDeadline = nil }
    }

    private mutating func conclude(_ progress: TaskProgress, of request: TaskRequest, _ known: TaskTable.Suspended?) {
        switch progress {
        case .ended(let effects, let result):
            if let effects { self.carryOut(effects, of: request) }
            if let known { self.remove(known) }
            self.effects.append(.finish(request.origin, result))
        case .preempted(let clause): self.tasks.preempted.append(self.register(known, request, clause))
        case .waits(let effects, let wait, let clause):
            let task = self.register(known, request, clause)
            if let effects { self.carryOut(effects, of: request) }
            self.suspend(task, for: wait)
        }
    }

    private mutating func register(
        _ known: TaskTable.Suspended?,
        _ request: TaskRequest,
        _ clause: WaitingClause
    ) -> TaskTable.Suspended {
        let task = known ?? TaskTable.Suspended(self.makeNumber(), request, clause)
        task.clause = clause
        if known == nil {
            self.tasks.all[task.number] = task
            self.checkTasks(by: request.deadline)
        }
        if task.address == nil, let address = clause.taskAddress {
            (task.address, self.tasks.byAddress[address]) = (address, task)
        }
        return task
    }

    private mutating func checkTasks(by deadline: Int64) {
        self.tasks.nextDeadline = min(self.tasks.nextDeadline ?? deadline, deadline)
    }

    private mutating func suspend(_ task: TaskTable.Suspended, for wait: ClauseWait) {
        let ticket = self.makeNumber()
        switch wait {
        case .reply(let request, let receiver):
            if let reply = task.earlyReplies.removeValue(forKey: request) {
                return self.wake(task, with: .reply(reply))
            }
            let limit = task.clause.deadline
            let deadline = limit == .max ? self.moment.now + Self.awaitMilliseconds : limit
            task.awaited = (request, receiver, deadline)
            return self.checkTasks(by: deadline)
        case .thread: return self.tasks.preempted.prepend(task)
        case .commit(let work): self.effects.append(.commit(ticket: ticket, work.transaction))
        case .external(var call):
            (call.trace, call.depth, call.origin) = (task.request.trace, task.request.depth, task.request.origin)
            self.effects.append(.call(ticket: ticket, call))
        }
        (task.ticket, self.tasks.byTicket[ticket]) = (ticket, task)
    }

    private mutating func carryOut(_ effects: ClauseEffects, of request: TaskRequest) {
        guard let type = self.shard.actors.taskType else { return }
        var delivery = Resident.Delivery(content: [], envelope: Envelope(parent: request.trace))
        if let parent = delivery.envelope.parent { delivery.span = TracedStep(context: parent, parent: 0, name: "") }
        self.carryOut(effects, &delivery, of: TransientID(type: type, key: []))
    }
}
