internal import Platform
internal import Synchronization

/// A bridge that lets a thread block until an asynchronous operation has produced its result.
package final class AwaitedValue<Value: Sendable>: Sendable {
    private let value = Mutex<Value?>(nil)
    private let wakeup = Wakeup()

    package init(_ body: @escaping @Sendable () async -> Value) {
        // tidy:allow bridges to a thread that waits
        Task {
            let value = await body()
            self.value.withLock { $0 = value }
            self.wakeup.signal()
        }
    }

    package func take() -> Value {
        while true {
            if let value = self.value.withLock({ $0 }) { return value }
            self.wakeup.wait()
        }
    }
}
