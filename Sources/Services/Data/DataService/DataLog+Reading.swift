package import DataCore
internal import Locks
internal import Platform

/// Reads of the local replica, for threads that may block briefly.
extension DataLog {
    /// Reads this process's replica of the store, which may lag slightly.
    ///
    /// - Parameter read: Called while the store cannot change, so it must return immediately and must not call the log.
    /// - Returns: The result of `read`, or nil if this process has no replica.
    package func inspect<Value: Sendable>(_ read: @escaping @Sendable (DataStore) -> Value) -> Value? {
        let inspect = StoreRead(read)
        self.show(to: inspect)
        return inspect.take()
    }
}

private final class StoreRead<Value: Sendable>: DataFollower {
    private let read: @Sendable (DataStore) -> Value
    private let value = Mutex<Value?>(nil)
    private let wakeup = Wakeup()

    /// The read timeout, after which this process is assumed to have no replica.
    private static var timeoutMilliseconds: Int64 { 1_000 }

    init(_ read: @escaping @Sendable (DataStore) -> Value) { self.read = read }

    func changed(_ store: DataStore, _ places: DataPlaces) {
        self.value.withLock { value in
            if case nil = value { value = self.read(store) }
        }
        self.wakeup.signal()
    }

    func take() -> Value? {
        if let value = self.value.withLock({ $0 }) { return value }
        self.wakeup.wait(milliseconds: Self.timeoutMilliseconds)
        return self.value.withLock { $0 }
    }
}
