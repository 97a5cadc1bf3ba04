internal import Locks

/// A value on which several operators of one process agree at each barrier.
final class BarrierValue<Value: Sendable>: Sendable {
    private let state = Mutex<(checkpoint: Int64, value: Value?)>((.min, nil))

    /// Discards the value if no operator has reached this barrier before.
    ///
    /// An operator that is still at an earlier barrier receives the later value, because its checkpoint was abandoned.
    func reach(_ checkpoint: Int64) {
        self.state.withLock { if checkpoint > $0.checkpoint { $0 = (checkpoint, nil) } }
    }

    /// Returns the value of the newest barrier, which the first operator to ask for it makes.
    func value(make: () -> Value) -> Value {
        self.state.withLock { state in
            let value = state.value ?? make()
            state.value = value
            return value
        }
    }
}
