internal import ActorService
internal import Engine
internal import FluentSyntax
internal import Locks
internal import Platform

/// A monitor that runs a health check periodically and stores the latest result.
///
/// Isolation: any thread.
final class HealthMonitor: Sendable {
    private struct State {
        /// The time of the next run, or nil while the check is running.
        var nextRun: Int64? = 0

        /// The latest result, or nil before the first one.
        ///
        /// `failure` is nil if the check passes.
        var result: (failure: String?, since: Int64)?
        var waiters: [@Sendable (Bool) -> Void] = []
    }

    let definition: HealthCheckDefinition
    private let program: HostedProgram
    private let finished: @Sendable () -> Void
    private let state = Mutex(State())

    /// Creates a monitor that calls `finished` after each run.
    init(_ definition: HealthCheckDefinition, of program: HostedProgram, finished: @escaping @Sendable () -> Void) {
        (self.definition, self.program, self.finished) = (definition, program, finished)
    }

    var result: (failure: String?, since: Int64)? { self.state.withLock { $0.result } }

    /// Calls `body` with the latest result.
    ///
    /// If there is no result yet, `body` is called when the first one arrives.
    func withResult(_ body: @escaping @Sendable (_ passes: Bool) -> Void) {
        let known = self.state.withLock { state in
            if state.result == nil { state.waiters.append(body) }
            return state.result
        }
        if let known { body(known.failure == nil) }
    }

    /// Starts the check if it is due, and returns the time of the next tick.
    func tick(at now: Int64) -> Int64 {
        let due = self.state.withLock { state in
            defer { if state.nextRun.map({ $0 <= now }) == true { state.nextRun = nil } }
            return state.nextRun ?? .max
        }
        guard due <= now else { return due }
        let origin = TaskCompletion { self.finish($0.outcome, next: now + self.definition.intervalMilliseconds) }
        let deadline = now + self.definition.timeoutMilliseconds
        self.program.system.start(
            TaskRequest(
                entry: self.definition.entry,
                .call(index: 0, argument: nil),
                deadline: deadline,
                trace: nil,
                origin: origin
            )
        )
        return .max
    }

    private func finish(_ outcome: TaskResult.Outcome, next: Int64) {
        var failure: String? = HostedProgram.message(of: outcome) + self.program.position(of: outcome)
        var isStopping = false
        switch outcome {
        case .value(let bytes): failure = bytes == ValueCodec.encodingOfTrue ? nil : "it returned false or nil"
        case .timedOut: failure = "it took longer than \(TimeSpan.text(of: self.definition.timeoutMilliseconds))"
        case .interrupted, .notStarted: isStopping = true
        default: break
        }
        let (before, waiters) = self.state.withLock { [failure] state in
            let before = state.result
            let since = before.flatMap { ($0.failure == nil) == (failure == nil) ? $0.since : nil }
            (state.result, state.nextRun) = ((failure, since ?? SystemWallClock().millisecondsSince1970), next)
            return (before, exchange(&state.waiters, with: []))
        }
        if let failure, before?.failure == nil, !isStopping {
            self.program.log(.warning, "the health check \(self.definition.name) is failing: \(failure)")
        } else if failure == nil, before?.failure != nil {
            self.program.log(.info, "the health check \(self.definition.name) is passing again")
        }
        for waiter in waiters { waiter(failure == nil) }
        self.finished()
    }
}
