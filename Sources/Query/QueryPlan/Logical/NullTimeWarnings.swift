internal import Columns
package import Expressions
internal import Synchronization

/// The warnings of a batch job about the rows that its temporal joins omit because their time is NULL.
///
/// Isolation: any thread.
package final class NullTimeWarnings: Sendable {
    private struct State {
        var receiver: (@Sendable (String) -> Void)?
        var reported: Set<String> = []
    }

    private let state = Mutex(State())  // tidy:allow subtasks share it, and lock it only to warn

    /// Sets the function that receives each warning once.
    package func deliver(to receiver: @escaping @Sendable (String) -> Void) {
        self.state.withLock { $0.receiver = receiver }
    }

    /// Returns an equal expression that reports a warning if one of its values is NULL.
    package func watching(_ time: Expression, warning text: String) -> Expression {
        time.observingNulls { self.report(text) }
    }

    private func report(_ text: String) {
        let receiver = self.state.withLock { state in
            state.receiver != nil && state.reported.insert(text).inserted ? state.receiver : nil
        }
        receiver?(text)
    }
}

extension Expression {
    /// Returns an equal expression that calls `body` for each batch in which one of its values is NULL.
    func observingNulls(_ body: @escaping @Sendable () throws(QueryError) -> Void) -> Expression {
        var watched = self
        watched.observer = ExternalFunction("watch_time", isVolatile: false) {
            { batch throws(QueryError) in
                let times = batch.columns[0]
                if times.nulls != nil, (0..<times.count).contains(where: { times.isNull($0) }) { try body() }
                return times
            }
        }
        return watched
    }
}
