internal import ConnectorKit
internal import Environment
internal import JobsCore
internal import Locks
internal import Platform
internal import SimulationSwitch

/// A call to an external system that runs on its own thread, so that a stream's control thread never blocks on it.
final class BackgroundCall<Value: Sendable>: Sendable {
    private let state = Mutex<Result<Value, ConnectorError>?>(nil)

    /// Starts the call, and signals `wakeup` when it returns.
    init(_ name: String, wakeup: Wakeup, _ body: @escaping @Sendable () throws(ConnectorError) -> Value) {
        do throws(EnvironmentError) {
            try DetachedThread.start(name: name) {
                let result = Result { () throws(ConnectorError) in try body() }
                self.state.withLock { $0 = result }
                wakeup.signal()
            }
        } catch {
            self.state.withLock { $0 = .failure(ConnectorError(.external, retry: .never, "\(error)")) }
        }
    }

    /// The result, or nil until the call has returned.
    var result: Result<Value, ConnectorError>? { self.state.withLock { $0 } }
}

extension StreamJob {
    /// The interval at which the status file is rewritten while the stream waits to start.
    private static let pollMilliseconds: Int64 = 500

    /// The pause between the attempts to reach a system, which continue until the stream is stopped.
    private static let retryMilliseconds: Int64 = 2_000

    /// Runs `body`, which may block on an external system, and meanwhile reports what the stream is waiting for.
    ///
    /// A stream that resumes repeats `body` during an outage. If the stream is stopped and `body` does not return
    /// within the grace period, this method throws an error without waiting for it.
    func waiting<Value: Sendable>(
        for place: String,
        graceMilliseconds: Int64 = 500,
        _ body: @escaping @Sendable () throws(ConnectorError) -> Value
    ) throws(ConnectorError) -> Value {
        self.state.withLock { $0.startWait = "it is waiting for \(place)" }
        let caller = self.caller { self.state.withLock { $0.failure != nil } }
        let call = BackgroundCall("weir-start", wakeup: self.wakeup) { () throws(ConnectorError) in
            try self.retrying(place) { () throws(ConnectorError) in try caller.run(body) }
        }
        var stoppedAt: Int64?
        while stoppedAt.map({ self.now - $0 < graceMilliseconds }) ?? true {
            if let result = call.result { return try result.get() }
            self.wakeup.wait(milliseconds: Self.pollMilliseconds)
            if stoppedAt == nil, self.state.withLock({ $0.isStopping }) { stoppedAt = self.now }
            guard call.result == nil else { continue }
            self.state.withLock { $0.isStartShown = true }
            self.writeStatus()
        }
        throw ConnectorError(.external, retry: .never, "the stream was stopped while it was waiting for \(place)")
    }

    private func retrying<Value>(
        _ place: String,
        _ body: () throws(ConnectorError) -> Value
    ) throws(ConnectorError) -> Value {
        let isStarting = { self.state.withLock { $0.phase == .created && !$0.isStopping } }
        var hasWarned = false
        while true {
            do { return try body() } catch {
                if RestoredFault.outageCountsAsFailure.isActive { throw error }
                guard error.isOutage, isStarting(), self.options.waitsForOutages() else { throw error }
                let reason = "it is waiting for \(place): \(error.message)"
                self.state.withLock { $0.startWait = reason }
                if !exchange(&hasWarned, with: true) { self.options.warn(reason) }
                Wakeup().wait(milliseconds: Self.retryMilliseconds)
                guard isStarting() else { throw error }
            }
        }
    }
}
