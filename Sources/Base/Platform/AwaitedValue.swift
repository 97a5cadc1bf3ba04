internal import Locks

/// A value for which one thread blocks until another thread or an asynchronous operation has produced it.
package final class AwaitedValue<Value: Sendable>: Sendable {
    private let value = Mutex<Value?>(nil)
    private let wakeup = Wakeup()

    package init() {}

    package init(_ body: @escaping @Sendable () async -> Value) {
        // tidy:allow bridges to a thread that waits
        Task { self.give(await body()) }
    }

    package func give(_ value: Value) {
        self.value.withLock { $0 = value }
        self.wakeup.signal()
    }

    package func take() -> Value {
        while true {
            if let value = self.value.withLock({ $0 }) { return value }
            self.wakeup.wait()
        }
    }
}
