internal import NIOCore
internal import NIOPosix
internal import Platform

/// Threads for work that must not block an event loop or a task.
package final class BlockingThreads: Sendable {
    /// The pool, or nil in a simulation, which starts a thread for each piece of work.
    private let pool: NIOThreadPool?

    /// The thread that keeps the work in order, if a simulated pool has only one.
    private let only: WorkThread?

    /// The threads that the whole process shares, which are always running.
    package static let shared = BlockingThreads(isSerial: false) { .singleton }

    package convenience init(count: Int) { self.init(isSerial: count == 1) { NIOThreadPool(numberOfThreads: count) } }

    private init(isSerial: Bool, makePool: () -> NIOThreadPool) {
        self.pool = OperatingSystem.simulated == nil ? makePool() : nil
        self.only = self.pool == nil && isSerial ? try? WorkThread(name: "weir-pool") : nil
    }

    package func start() { self.pool?.start() }

    /// Runs `work` soon; its argument is false if the threads have been shut down.
    package func submit(_ work: @escaping @Sendable (_ isActive: Bool) -> Void) {
        if let pool {
            pool.submit { work($0 == .active) }
        } else if let only {
            only.post { work(true) }
        } else {
            try? DetachedThread.start(name: "weir-pool") { work(true) }
        }
    }

    /// Runs `work` and returns its result, or throws if the threads have been shut down.
    package func runIfActive<Value: Sendable>(_ work: @escaping @Sendable () throws -> Value) async throws -> Value {
        if let pool { return try await pool.runIfActive(work) }
        return try await withCheckedThrowingContinuation { continuation in
            self.submit { _ in continuation.resume(with: Result(catching: work)) }
        }
    }

    package func shutdownGracefully() async throws {
        if let pool { try await pool.shutdownGracefully() } else { try await self.runIfActive {} }
    }
}
