import Synchronization

@testable import WorkerService

/// A connection that records what is sent, with a configurable cost per byte.
final class RecordedConnection: ExchangeConnection {
    let peer = "a test"
    let linkCost: Double?
    private let written = Mutex<[UInt8]>([])

    init(linkCost: Double) {
        self.linkCost = linkCost
    }

    var bytes: [UInt8] { self.written.withLock { $0 } }

    func schedule(_ work: @escaping @Sendable () -> Void) { work() }

    func write(_ parts: [UnsafeRawBufferPointer]) {
        for index in unsafe parts.indices { self.written.withLock { unsafe $0 += parts[index] } }
    }

    func close() {}
}
