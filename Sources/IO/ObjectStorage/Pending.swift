package import ConnectorKit
internal import Locks
internal import Platform

/// The result of an operation that may still be running.
///
/// Releasing the last reference cancels the operation, so a job that has ended leaves no retries behind.
///
/// Isolation: any thread.
package final class Pending<Value: Sendable>: Sendable {
    package typealias Outcome = Result<Value, ConnectorError>

    private struct State {
        var result: Outcome?
        var observers: [@Sendable (Outcome) -> Void] = []
        var cancellation: (@Sendable () -> Void)?
    }

    private let state = Mutex(State())

    /// Creates an unfinished result, to which its producer must keep only a weak reference.
    package init() {}

    /// Creates a finished result.
    package convenience init(catching body: () throws(ConnectorError) -> Value) {
        self.init()
        self.finish(Outcome(catching: body))
    }

    package static func success(_ value: Value) -> Pending { Pending { value } }
    package static func failure(_ error: ConnectorError) -> Pending {
        Pending { () throws(ConnectorError) in throw error }
    }

    deinit { self.state.withLock { $0.cancellation }?() }

    /// The result, or nil if the operation is still running.
    package var result: Outcome? { self.state.withLock { $0.result } }

    /// Calls `wake` once on any thread when the result is available, which may be immediately; it must not block.
    package func notify(_ wake: @escaping @Sendable () -> Void) { self.observe { _ in wake() } }

    /// Blocks until the operation ends, or until `isCancelled` or the current ``ConnectorCaller`` cancels the wait.
    package func wait(unless isCancelled: () -> Bool = { false }) throws(ConnectorError) -> Value {
        if let result = self.result { return try result.get() }
        let (signal, caller) = (Wakeup(), ConnectorCaller.current)
        self.notify { signal.signal() }
        var waitCount = 0
        while true {
            signal.wait(milliseconds: 100)
            if let result = self.result { return try result.get() }
            waitCount += 1
            // A cancelled job still aborts its uploads, so each request has a second to finish.
            if isCancelled() || PendingDeadline.hasPassed || waitCount >= 10 && caller?.isCancelled() == true {
                throw ObjectFailure.cancelled.error("the request to the object store was cancelled")
            }
        }
    }

    /// Returns an operation that continues with the one that `next` starts, which must not block.
    package func then<Next>(
        _ next: @escaping @Sendable (Outcome) throws(ConnectorError) -> Pending<Next>
    ) -> Pending<Next> {
        let (whole, caller) = (Pending<Next>(), ConnectorCaller.current)
        whole.onCancel { withExtendedLifetime(self) {} }
        self.observe { [weak whole] outcome in
            guard let owner = whole else { return }
            do throws(ConnectorError) {
                let start = { () throws(ConnectorError) -> Pending<Next> in try next(outcome) }
                let second: Pending<Next>
                if let caller { second = try caller.run(start) } else { second = try start() }
                owner.onCancel { withExtendedLifetime(second) {} }
                second.observe { [weak owner] in owner?.finish($0) }
            } catch {
                owner.finish(.failure(error))
            }
        }
        return whole
    }

    /// Returns an operation whose result is converted by `transform`, which must not block.
    package func map<Next>(_ transform: @escaping @Sendable (Value) throws(ConnectorError) -> Next) -> Pending<Next> {
        self.then { outcome throws(ConnectorError) in
            Pending<Next> { () throws(ConnectorError) in try transform(outcome.get()) }
        }
    }

    /// Sets the result, unless there already is one.
    package func finish(_ outcome: Outcome) {
        let old = self.state.withLock { state in
            let old = state
            state = State(result: old.result ?? outcome)
            return old
        }
        for observer in old.observers { observer(outcome) }
    }

    /// Sets the function that is called if the result is released before it is finished.
    package func onCancel(_ cancellation: @escaping @Sendable () -> Void) {
        _ = self.state.withLock { state in
            let old = state.cancellation
            if state.result == nil { state.cancellation = cancellation }
            return old
        }
    }

    private func observe(_ observer: @escaping @Sendable (Outcome) -> Void) {
        let result = self.state.withLock { state in
            if state.result == nil { state.observers.append(observer) }
            return state.result
        }
        if let result { observer(result) }
    }
}

/// A limit on the waits of work that has no ``ConnectorCaller``, such as the check of a submitted program.
package enum PendingDeadline {
    private static let bound = TaskLocal<(@Sendable () -> Bool)?>(wrappedValue: nil)

    fileprivate static var hasPassed: Bool { self.bound.get()?() == true }

    /// Runs `body`, whose waits are cancelled once `hasPassed` returns true.
    package static func run<Failure: Error>(
        until hasPassed: @escaping @Sendable () -> Bool,
        _ body: () throws(Failure) -> Void
    ) throws(Failure) {
        try self.bound.withValue(hasPassed) { Result<Void, Failure>(catching: body) }.get()
    }
}
