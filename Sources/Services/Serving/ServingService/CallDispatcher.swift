internal import Environment
internal import FluentSyntax
internal import Locks
internal import Platform
internal import ServingCore

/// A dispatcher that carries out the decisions of a ``CallRouter`` and runs incoming calls on this node's service
/// instances.
///
/// Isolation: any thread.
final class CallDispatcher: Sendable {
    typealias Completion = @Sendable (Result<[UInt8], CallFailure>) -> Void

    /// A function that sends a message to a node without guaranteeing delivery.
    ///
    /// It checks `isWanted` immediately before sending, and drops the message if the result is false.
    typealias Transmit =
        @Sendable (_ message: [UInt8], _ node: UInt32, _ isWanted: @escaping @Sendable () -> Bool) -> Void

    private struct State {
        var router: CallRouter
        var completions: [UInt64: Completion] = [:]
        var lastID: UInt64 = 0
        var instances: [String: ServiceInstance] = [:]

        /// The time of the next tick.
        var alarm = Int64.max
    }

    private let itself: UInt32
    private let transmit: Transmit?
    private let needsTick: @Sendable () -> Void
    private let state: Mutex<State>
    private let clock = SystemMonotonicClock()

    /// Creates a dispatcher.
    ///
    /// `needsTick` is called if a tick is needed earlier than the time that ``tick(nextBy:)`` last returned.
    init(itself: UInt32, transmit: Transmit?, needsTick: @escaping @Sendable () -> Void) {
        (self.itself, self.transmit, self.needsTick) = (itself, transmit, needsTick)
        self.state = Mutex(State(router: CallRouter(itself: itself, seed: SystemEntropy().next())))
    }

    var announcements: [(node: UInt32, announcement: Announcement)] { self.state.withLock { $0.router.announcements } }

    /// The number of calls from this node that have not completed.
    var pendingCount: Int { self.state.withLock { $0.completions.count } }

    func serve(_ instances: [String: ServiceInstance]) { self.state.withLock { $0.instances = instances } }

    func start(_ call: RemoteCall, deadline: Int64, graceEnd: Int64, _ completion: @escaping Completion) {
        self.step { state in
            state.lastID += 1
            state.completions[state.lastID] = completion
            return .call(id: state.lastID, call, deadline: deadline, graceEnd: graceEnd)
        }
    }

    func take(_ input: CallRouter.Input) { self.step { _ in input } }

    /// Fails the calls that have timed out, and returns the time of the next tick, which is no later than `limit`.
    func tick(nextBy limit: Int64) -> Int64 {
        self.take(.tick)
        return self.state.withLock { state in
            state.alarm = min(limit, state.router.nextTick(after: self.clock.milliseconds))
            return state.alarm
        }
    }

    /// Runs an incoming call and sends the reply to `node`, which may be the local node.
    func reply(_ call: RemoteCall, attempt: UInt64, from node: UInt32, timeoutMilliseconds: Int64) {
        let reply: @Sendable (CallReply) -> Void = { reply in
            guard node != self.itself else { return self.take(.replied(attempt: attempt, reply)) }
            self.transmit?(ServiceMessage.reply(id: attempt, reply).encoded, node) { true }
        }
        guard let instance = self.state.withLock({ $0.instances[call.service] }) else {
            return reply(.refused(isOverloaded: false))
        }
        instance.call(call, timeoutMilliseconds: timeoutMilliseconds, reply: reply)
    }

    private func step(_ makeInput: (inout State) -> CallRouter.Input) {
        let now = self.clock.milliseconds
        var completions: [Completion] = []
        let (effects, isDueSooner) = self.state.withLock { state in
            let input = makeInput(&state)
            let effects = state.router.step(input, at: now)
            for case .complete(let id, _) in effects {
                completions.append(state.completions.removeValue(forKey: id) ?? { _ in })
            }
            var due = state.router.hasWaitingCalls ? now + CallRouter.retryMilliseconds : Int64.max
            if case .call(_, _, let deadline, _) = input { due = min(due, deadline) }
            defer { state.alarm = min(state.alarm, due) }
            return (effects, due < state.alarm)
        }
        if isDueSooner { self.needsTick() }
        var pending = completions.makeIterator()
        for effect in effects {
            switch effect {
            case .complete(_, let result): pending.next()?(result)
            case .send(let attempt, let call, self.itself, let timeout):
                self.reply(call, attempt: attempt, from: self.itself, timeoutMilliseconds: timeout)
            case .send(let attempt, let call, let node, let timeout):
                // An attempt that was reported as not sent has been retried elsewhere, so it must not be sent now.
                self.transmit?(ServiceMessage.call(id: attempt, call, timeoutMilliseconds: timeout).encoded, node) {
                    self.state.withLock { $0.router.isPending(attempt: attempt) }
                }
            }
        }
    }
}
