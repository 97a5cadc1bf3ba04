internal import Synchronization

/// A value on which several operators of one process agree at each barrier.
final class BarrierValue<Value: Sendable>: Sendable {
    private let state = Mutex<(round: Int, value: Value?)>((0, nil))

    /// The round with which a new operator starts.
    var round: Int { self.state.withLock { $0.round } }

    /// Returns the value of the barrier after the given round, which the first operator to reach that barrier makes.
    func value(after round: inout Int, make: () -> Value) -> Value {
        self.state.withLock { state in
            let value = state.value.flatMap { state.round > round ? $0 : nil } ?? make()
            state = (max(state.round, round + 1), value)
            round = state.round
            return value
        }
    }
}
