internal import Platform
internal import Synchronization

/// The result of an asynchronous operation, for a thread that is allowed to block.
final class AwaitedValue<Value: Sendable>: Sendable {
    private let value = Mutex<Value?>(nil)
    private let wakeup = Wakeup()

    init(_ body: @escaping @Sendable () async -> Value) {
        // tidy:allow bridges to a thread that waits
        Task {
            let value = await body()
            self.value.withLock { $0 = value }
            self.wakeup.signal()
        }
    }

    func take() -> Value {
        while true {
            if let value = self.value.withLock({ $0 }) { return value }
            self.wakeup.wait()
        }
    }
}
