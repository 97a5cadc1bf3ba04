internal import CoreTypes
internal import Engine
internal import Environment
internal import FluentSyntax
internal import HTTPCalls
internal import HTTPCore
internal import Locks
internal import Platform
internal import Telemetry

/// The handler for `http-get`, `http-post` and `http-request` at the top level.
struct HTTPBuiltins {
    let context: ProgramContext
    let journal: CallJournal

    /// The time at which the enclosing `with-circuit-breaker` times out, or `Int64.max` if there is none.
    let deadline: Int64

    /// The interval at which a waiting program checks whether it was cancelled.
    private static let pollMilliseconds: Int64 = 50

    /// Performs an HTTP call, committing the journal before and after it.
    ///
    /// The first commit makes the arguments reproducible (an idempotency key from `uuid`, for example), and stops a run
    /// that has been superseded. The second ensures that a restart repeats at most the call that was in progress.
    func perform(
        _ builtin: Builtin,
        _ arguments: [Value],
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        var request = try OutboundRequest(builtin, arguments, at: range)
        request.traceparent = self.context.options.trace?.context.traceparent
        try self.commitJournal(at: range)
        request.limitTimeout(to: self.deadline)
        let value: Value
        do throws(EvaluationError) {
            value = try self.response(to: request, at: range).value(at: range, in: &arena)
        } catch {
            if error.code == .cancelled { throw error }
            try self.journal.note(.failure(error.code), at: range)
            try self.commitJournal(at: range)
            throw error
        }
        try self.journal.note(CallNote.Outcome(value), at: range)
        try self.commitJournal(at: range)
        return value
    }

    private func commitJournal(at range: SourceRange) throws(EvaluationError) {
        guard self.journal.isOn else { return }
        try EvaluationError.locating(at: range) { () throws(EvaluationError.Code) in try self.context.flushData() }
    }

    private func response(
        to request: OutboundRequest,
        at range: SourceRange
    ) throws(EvaluationError) -> OutboundResponse {
        guard !self.context.wasCancelled else { throw EvaluationError(.cancelled, at: range) }
        let client: OutboundClient = self.context.options.cluster == nil ? .shared : .restricted
        let result = Mutex<Result<OutboundResponse, OutboundError>?>(nil)
        let wakeup = Wakeup()
        let call = client.send(request) { outcome in
            result.withLock { $0 = outcome }
            wakeup.signal()
        }
        // This loop is bounded by the request's timeout.
        while true {
            wakeup.wait(milliseconds: Self.pollMilliseconds)
            switch result.withLock({ $0 }) {
            case .success(let response): return response
            case .failure(let error): throw EvaluationError(error.code, at: range)
            case nil: if self.context.wasCancelled { call.cancel() }
            }
        }
    }
}

extension OutboundRequest {
    /// Shortens the timeout so that the call ends by `deadline`, which is measured on the monotonic clock.
    mutating func limitTimeout(to deadline: Int64) {
        let remaining = deadline - SystemMonotonicClock().milliseconds
        self.timeoutMilliseconds = max(1, min(self.timeoutMilliseconds, remaining))
    }
}
