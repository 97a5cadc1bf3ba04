import Locks

@testable import WorkerService

/// A connection that records what is sent, with a configurable cost per byte.
final class RecordedConnection: ExchangeConnection {
    let peer = "a test"
    private let cost: Double
    private let unmeasuredBytes: Int
    private let written = Mutex<[UInt8]>([])

    /// The work that waits for the end of ``delayingWrites(during:)``, or nil if work runs immediately.
    private let delayed = Mutex<[@Sendable () -> Void]?>(nil)

    /// Creates a connection whose cost is unknown until `unmeasuredBytes` have been written.
    init(linkCost: Double, unmeasuredBytes: Int = 0) {
        self.cost = linkCost
        self.unmeasuredBytes = unmeasuredBytes
    }

    var linkCost: Double? { self.written.withLock { $0.count } < self.unmeasuredBytes ? nil : self.cost }

    var bytes: [UInt8] { self.written.withLock { $0 } }

    func delayingWrites(during body: () -> Void) {
        self.delayed.withLock { $0 = [] }
        body()
        for work in self.delayed.withLock({ $0.take() }) ?? [] { work() }
    }

    func schedule(_ work: @escaping @Sendable () -> Void) {
        if self.delayed.withLock({ $0?.append(work) }) == nil { work() }
    }

    func write(_ parts: [UnsafeRawBufferPointer]) {
        for index in unsafe parts.indices { self.written.withLock { unsafe $0 += parts[index] } }
    }

    func close() {}
}
