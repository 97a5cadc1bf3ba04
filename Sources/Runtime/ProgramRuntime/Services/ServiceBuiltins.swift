internal import Engine
internal import FluentSyntax
internal import Locks
internal import Platform
internal import ServingService
internal import Telemetry

/// The handler for the service builtins at the top level: calls, health checks and circuit breakers.
struct ServiceBuiltins {
    private let context: ProgramContext
    private let journal: CallJournal
    private var caller = ServiceCaller()

    /// The interval at which a waiting program checks whether it was cancelled.
    private static let pollMilliseconds: Int64 = 50

    init(context: ProgramContext, journal: CallJournal) { (self.context, self.journal) = (context, journal) }

    /// The time at which the enclosing `with-circuit-breaker` times out, or `Int64.max` if there is none.
    var deadline: Int64 { self.caller.deadline }

    mutating func perform(
        _ builtin: Builtin,
        _ arguments: [Value],
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        let services = try EvaluationError.locating(at: range) { [context] () throws(EvaluationError.Code) in
            try context.services.current(in: context)
        }
        switch try self.caller.perform(builtin, arguments, on: services, at: range, in: &arena) {
        case .value(let value): return value
        case .wait(let request):
            // Commit the journal first, so that a restarted program repeats at most the call in progress, with the same
            // arguments.
            if builtin == .remoteCall, self.journal.isOn {
                try EvaluationError.locating(at: range) { [context] () throws(EvaluationError.Code) in
                    try context.flushData()
                }
            }
            return try self.caller.value(of: self.outcome(of: request, on: services), at: range, in: &arena)
        }
    }

    private func outcome(of request: ExternalCall.Request, on services: ProgramServices) -> CallOutcome {
        var call = ExternalCall(request, deadline: self.caller.deadline)
        (call.trace, call.isOfTopLevel) = (self.context.options.trace?.context, true)
        let result = Mutex<CallOutcome?>(nil)
        let wakeup = Wakeup()
        services.start(call) { outcome in
            result.withLock { $0 = outcome }
            wakeup.signal()
        }
        while true {
            if let outcome = result.withLock({ $0 }) { return outcome }
            if self.context.wasCancelled { return .failure(.cancelled) }
            wakeup.wait(milliseconds: Self.pollMilliseconds)
        }
    }
}
