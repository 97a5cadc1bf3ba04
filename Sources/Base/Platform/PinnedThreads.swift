internal import CPlatform
package import Environment
private import Glibc
private import Locks

/// A set of operating system threads, each pinned to its own processor and running one closure.
///
/// Thread `i` is pinned to the `i`-th processor that this process may use, wrapping around if there are more threads
/// than processors. If pinning is not permitted, the threads run unpinned. They are also unpinned if a control group's
/// CPU quota is below the number of allowed processors, because other processes would be pinned to the same ones.
///
/// Threads that libraries create from these threads may run on any processor.
///
/// ## Order of calls
/// `init` starts the threads. `join` waits for them, and so does destroying the value. The threads are never cancelled,
/// so their closures must return.
package struct PinnedThreads: ~Copyable {
    /// The stack size of each thread.
    ///
    /// The space is only reserved, and a page is allocated when it is first touched.
    private static let stackBytes = 8 * 1_024 * 1_024

    /// One-time setup that stops new threads from inheriting the CPU affinity of a pinned thread.
    ///
    /// It runs before any thread is pinned. If it fails, a new thread competes for the processor of the thread that
    /// created it.
    private static let unpinsOthers: Void = { _ = weir_unpin_new_threads() }()

    private let threads: [pthread_t]
    private var simulatedJoins: [@Sendable () -> Void] = []

    /// Starts `count` threads that run `body` with their index.
    ///
    /// - Parameters:
    ///   - count: The number of threads, at least 1.
    ///   - name: The thread name that tools show, of at most 12 bytes. The index is appended to it.
    ///   - isPinned: Whether to pin the threads. Pass false for threads that mostly wait.
    ///   - isLowPriority: Whether the threads have a lower priority than threads that process records.
    ///   - body: The closure to run, which must return eventually.
    /// - Throws: An error if a thread cannot be created, in which case `body` has not run on any thread.
    package init(
        count: Int,
        name: String,
        isPinned: Bool = true,
        isLowPriority: Bool = false,
        body: @escaping @Sendable (_ index: Int) -> Void
    ) throws(EnvironmentError) {
        let tenant: Tenant? = Tenant.current
        let body: @Sendable (Int) -> Void = { index in Tenant.run(as: tenant) { body(index) } }
        if let system = OperatingSystem.simulated {
            self.threads = []
            self.simulatedJoins = (0..<count).map { index in system.startThread(name: name) { body(index) } }
            return
        }
        // The first threads of all tenants would otherwise compete for one processor.
        let allowed = isPinned && tenant == nil ? Processors.allowed() : []
        let processors = (Processors.quota() ?? .max) < allowed.count ? [] : allowed
        if !processors.isEmpty { _ = Self.unpinsOthers }
        // The threads may wait for each other, so either all of them must run or none. The gate blocks them until all
        // have been created.
        let gate = StartGate()
        self.threads = try gate.open { () throws(EnvironmentError) in
            var threads: [pthread_t] = []
            for index in 0..<count {
                let start = ThreadStart(
                    name: "\(name)-\(index)",
                    processor: processors.isEmpty ? nil : processors[index % processors.count],
                    isLowPriority: isLowPriority,
                    gate: gate,
                    body: { body(index) }
                )
                threads.append(try Self.start(start))
            }
            return threads
        }
    }

    deinit {
        for join in self.simulatedJoins { join() }
        for thread in self.threads {
            // One of these threads may release the last reference, and a thread cannot join itself.
            if pthread_equal(thread, pthread_self()) != 0 {
                pthread_detach(thread)
            } else {
                pthread_join(thread, nil)
            }
        }
    }

    /// Waits until all the closures have returned.
    package consuming func join() {}

    fileprivate static func start(_ start: ThreadStart) throws(EnvironmentError) -> pthread_t {
        var attributes = pthread_attr_t()
        unsafe pthread_attr_init(&attributes)
        defer { unsafe pthread_attr_destroy(&attributes) }
        unsafe pthread_attr_setstacksize(&attributes, Self.stackBytes)
        var thread = pthread_t()
        let argument = unsafe Unmanaged.passRetained(start)
        let code = unsafe pthread_create(
            &thread,
            &attributes,
            { argument in
                guard let argument = unsafe argument else { return nil }
                unsafe Unmanaged<ThreadStart>.fromOpaque(argument).takeRetainedValue().run()
                return nil
            },
            argument.toOpaque()
        )
        guard code == 0 else {
            unsafe argument.release()
            throw .system("start the thread '\(start.name)'", code: code)
        }
        return thread
    }
}

/// Threads that are never joined, for calls into other systems that cannot be cancelled.
package enum DetachedThread {
    private static let runningCount = Atomic<Int>(0)

    /// Whether any detached thread is still running.
    ///
    /// If so, the process must exit without destroying the resources that those threads use.
    package static var areRunning: Bool { self.runningCount.load(ordering: .relaxed) > 0 }

    /// Starts a detached thread.
    ///
    /// `name` may have at most 12 bytes.
    package static func start(
        name: String,
        body: @escaping @Sendable () -> Void
    ) throws(EnvironmentError) {
        let body: @Sendable () -> Void = { [tenant = Tenant.current] in Tenant.run(as: tenant, body) }
        guard OperatingSystem.simulated?.startThread(name: name, body) == nil else { return }
        let gate = StartGate()
        let start = ThreadStart(name: name, processor: nil, isLowPriority: false, gate: gate) {
            body()
            self.runningCount.wrappingSubtract(1, ordering: .relaxed)
        }
        let thread = try gate.open { () throws(EnvironmentError) -> pthread_t in
            let thread = try PinnedThreads.start(start)
            self.runningCount.wrappingAdd(1, ordering: .relaxed)
            return thread
        }
        pthread_detach(thread)
    }
}

/// The parameters of a new thread.
private final class ThreadStart: Sendable {
    let name: String
    private let processor: Int32?
    private let isLowPriority: Bool
    private let gate: StartGate
    private let body: @Sendable () -> Void

    /// The nice value of a low-priority thread, relative to the main thread.
    ///
    /// Such a thread gets about a quarter of the CPU time when it shares a processor with a busy thread.
    private static let lowPriorityNice: Int32 = 5

    init(
        name: String,
        processor: Int32?,
        isLowPriority: Bool,
        gate: StartGate,
        body: @escaping @Sendable () -> Void
    ) {
        self.name = name
        self.processor = processor
        self.isLowPriority = isLowPriority
        self.gate = gate
        self.body = body
    }

    func run() {
        unsafe weir_name_current_thread(self.name)
        // A thread inherits the processor affinity of the thread that created it.
        if let processor = self.processor { weir_pin_current_thread(processor) } else { weir_unpin_current_thread() }
        if self.isLowPriority { weir_yield_to_other_threads(Self.lowPriorityNice) }
        if self.gate.waitUntilDecided() { self.body() }
    }
}

/// A gate that blocks new threads until it is known whether all of them could be created.
private final class StartGate: Sendable {
    private let isOpen = Mutex(false)

    /// Runs `start`, and opens the gate if it succeeds.
    func open<Result>(_ start: () throws(EnvironmentError) -> Result) throws(EnvironmentError) -> Result {
        try self.isOpen.withLock { isOpen throws(EnvironmentError) in
            let result = try start()
            isOpen = true
            return result
        }
    }

    func waitUntilDecided() -> Bool {
        self.isOpen.withLock { $0 }
    }
}
