package import Engine
internal import Synchronization

/// A counter of the calls to a test store, which also fails one chosen call.
///
/// `Calls` has a count for each kind of call. A `Fault` identifies a kind and a call number, counted from 1 across all
/// objects that the store has created.
package final class FaultyCalls<Calls: Sendable, Fault: Equatable & Sendable>: Sendable {
    private let fault: Fault?
    private let state: Mutex<Calls>

    package init(_ calls: Calls, fault: Fault?) {
        self.fault = fault
        self.state = Mutex(calls)
    }

    package var metrics: Calls { self.state.withLock { $0 } }

    /// Counts a call, and throws if it is the call chosen to fail.
    package func count(_ metric: WritableKeyPath<Calls, Int>, _ fault: (Int) -> Fault) throws(SpillError) {
        let call = self.state.withLock { calls in
            calls[keyPath: metric] += 1
            return calls[keyPath: metric]
        }
        if self.fault == fault(call) { throw .injected }
    }

    package func change(_ metric: WritableKeyPath<Calls, Int>, by difference: Int) {
        self.state.withLock { $0[keyPath: metric] += difference }
    }
}
