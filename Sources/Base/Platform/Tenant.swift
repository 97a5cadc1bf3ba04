internal import Locks

/// A job that shares its worker process with others, and what it would otherwise own as a process.
///
/// A thread inherits the tenant of the thread that starts it.
///
/// Isolation: any thread.
package final class Tenant: Sendable {
    private struct State {
        var computingCount: UInt64 = 0
        var fixedBytes: Int64 = 0
        var isEvicted: Bool = false
        var hasOutgrown: Bool = false
        var onEviction: (@Sendable () -> Void)?
    }

    /// The size of the state above which a job needs a process of its own.
    package static let stateBytesLimit: Int64 = 32 << 20

    private static let bound = TaskLocal<Tenant?>(wrappedValue: nil)
    package static var current: Tenant? { self.bound.get() }

    let retries = RetryBoard()
    let addresses = ExternalAddresses()

    /// The word that tells the node, after the process has died, whether this job was computing.
    private let activity: (words: MappedWords, place: Int)
    private let state = Mutex(State())

    /// Returns the number of tenants in the process.
    package let count: @Sendable () -> Int

    package init(activity words: MappedWords, place: Int, count: @escaping @Sendable () -> Int) {
        (self.activity, self.count) = ((words, place), count)
    }

    /// Runs `body` for the given tenant, or for the process as a whole.
    package static func run<Value>(as tenant: Tenant?, _ body: () -> Value) -> Value {
        tenant === self.current ? body() : self.bound.withValue(tenant) { body() }
    }

    /// Records that one of the job's threads has started or ceased to compute.
    package func note(isComputing: Bool) {
        self.state.withLock { state in
            state.computingCount = isComputing ? state.computingCount + 1 : state.computingCount - 1
            self.activity.words[self.activity.place] = state.computingCount
        }
    }

    /// Records memory that the job keeps besides its state.
    package func reserve(_ byteCount: Int64) { self.state.withLock { $0.fixedBytes += byteCount } }

    /// Evicts the job if it has become too large.
    package func note(stateBytes: Int64) {
        let isTooLarge: Bool = self.state.withLock { state in
            if !state.isEvicted, stateBytes + state.fixedBytes > Self.stateBytesLimit { state.hasOutgrown = true }
            return state.hasOutgrown
        }
        if isTooLarge { self.evict() }
    }

    /// Whether the job must end as if its process had been killed, and so must not change its checkpoints any more.
    package var isEvicted: Bool { self.state.withLock { $0.isEvicted } }
    package var hasOutgrown: Bool { self.state.withLock { $0.hasOutgrown } }

    package func evict() {
        let handler = self.state.withLock { state in
            state.isEvicted = true
            return state.onEviction.take()
        }
        handler?()
    }

    /// Replaces the function that ends the job; it must not block.
    package func onEviction(_ handler: (@Sendable () -> Void)?) {
        self.state.withLock { $0.onEviction = handler }
        if self.isEvicted { self.evict() }
    }
}
