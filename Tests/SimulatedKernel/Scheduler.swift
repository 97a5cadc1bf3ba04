package import CoreTypes
import Glibc
import HeapModule
import Platform
package import Synchronization

/// A real thread that runs only while it has the turn.
@safe final class ScheduledThread: @unchecked Sendable {
    let name: String
    let number: Int
    let process: SimulatedProcess
    fileprivate let turn = UnsafeMutablePointer<sem_t>.allocate(capacity: 1)
    fileprivate var body: (() -> Void)?
    fileprivate var isWaiting = false

    /// The number of waits so far, by which the timeout of an earlier wait is recognised.
    fileprivate var waitCount = 0
    fileprivate var lockCount = 0

    init(name: String, number: Int, process: SimulatedProcess) {
        self.name = name
        self.number = number
        self.process = process
        unsafe sem_init(self.turn, 0, 0)
    }

    fileprivate func waitForTurn() { while unsafe sem_wait(self.turn) != 0 {} }
}

/// The scheduler that passes one turn among real threads, and advances the time when all of them wait.
///
/// Isolation: the thread that has the turn. This applies to all types of the module, which therefore have no locks.
package final class Scheduler: @unchecked Sendable {
    private struct Timer: Comparable {
        let time: Int64
        let number: Int
        let action: () -> Void

        static func == (left: Timer, right: Timer) -> Bool { left.number == right.number }
        static func < (left: Timer, right: Timer) -> Bool { (left.time, left.number) < (right.time, right.number) }
    }

    /// The simulated time in microseconds.
    package private(set) var now: Int64 = 0
    package var random: SplitMix64

    /// A hash of the schedule and of the sizes of all messages, which is equal for two runs of one seed.
    package private(set) var digest: UInt64 = 0

    /// The number of turns, which a watchdog outside the simulation may read.
    package let turnCount = Atomic(0)

    /// The least delay of an event loop's timer; coarse timers spare most of the work of idle nodes.
    package var timerMilliseconds: Int64 = 0

    /// A receiver of one line for each turn, with which two runs can be compared.
    package var trace: ((String) -> Void)?

    private(set) var current: ScheduledThread
    private var runnable: [ScheduledThread] = []
    private var timers = Heap<Timer>()
    private var timerCount = 0
    private var locks: [UInt] = []
    private var lockWaiters: [(lock: UInt, thread: ScheduledThread)] = []
    private var threadCount = 0
    private var isChoosing = false

    /// Creates a scheduler in which the calling thread belongs to `process` and has the turn.
    init(seed: UInt64, in process: SimulatedProcess) {
        self.random = SplitMix64(seed: seed)
        self.current = ScheduledThread(name: "main", number: 0, process: process)
    }

    package var runningThread: String { "\(self.current.name) of \(self.current.process)" }

    /// Returns the time and advances it, so that a thread that polls the clock makes progress.
    func readClock() -> Int64 {
        self.now += 1
        return self.now
    }

    func record(_ value: Int) { self.digest = (self.digest ^ UInt64(truncatingIfNeeded: value)) &* 0x100_0000_01B3 }

    /// Runs `action` later, between two turns; it must not wait.
    func after(microseconds delay: Int64, _ action: @escaping () -> Void) {
        self.timerCount += 1
        self.timers.insert(
            Timer(time: self.now + min(max(delay, 0), .max / 4), number: self.timerCount, action: action)
        )
    }

    func start(name: String, in process: SimulatedProcess, _ body: @escaping () -> Void) -> @Sendable () -> Void {
        self.threadCount += 1
        let thread = ScheduledThread(name: name, number: self.threadCount, process: process)
        let end = Condition(self)
        thread.body = body
        RealThread {
            thread.waitForTurn()
            thread.body?()
            // The captured objects may wait when they are released, so that needs the turn.
            _ = thread.body.take()
            end.isSet = true
            unsafe sem_post(self.chooseNext().turn)
        }.start()
        self.runnable.append(thread)
        return { if self.current !== thread { end.wait { end.isSet } } }
    }

    func wake(_ thread: ScheduledThread) {
        guard thread.isWaiting else { return }
        thread.isWaiting = false
        self.runnable.append(thread)
    }

    /// Gives up the turn until the thread is woken or the timeout has expired.
    func suspend(microseconds timeout: Int64?) {
        precondition(!self.isChoosing, "a timer must not wait")
        let thread = self.current
        thread.isWaiting = true
        thread.waitCount += 1
        if let timeout {
            self.after(microseconds: timeout) { [wait = thread.waitCount] in
                if thread.waitCount == wait { self.wake(thread) }
            }
        }
        let next = self.chooseNext()
        guard next !== thread else { return }
        unsafe sem_post(next.turn)
        thread.waitForTurn()
    }

    package func pause(microseconds range: Range<Int>) {
        self.suspend(microseconds: Int64(self.random.next(in: range)))
    }

    package func pause(milliseconds: Int) { self.suspend(microseconds: Int64(milliseconds) * 1_000) }

    /// Lets other threads run, with the probability of the calling process; a thread that holds a lock keeps its turn.
    func preempt() {
        let preemption = self.current.process.preemption
        guard preemption.perMille > 0, self.current.lockCount == 0, !self.isChoosing,
            self.random.next(in: 0..<1_000) < preemption.perMille
        else { return }
        self.pause(microseconds: 0..<preemption.microsecondsLimit)
    }

    func resume(_ process: SimulatedProcess) { self.runnable += exchange(&process.frozenThreads, with: []) }

    private func chooseNext() -> ScheduledThread {
        self.isChoosing = true
        defer { self.isChoosing = false }
        while true {
            while self.runnable.isEmpty || self.timers.min?.time ?? .max <= self.now {
                guard let timer = self.timers.popMin() else {
                    preconditionFailure("all threads wait without a timeout")
                }
                self.now = max(self.now, timer.time)
                timer.action()
            }
            self.runnable.swapAt(self.random.next(in: self.runnable.indices), self.runnable.count - 1)
            let next = self.runnable.removeLast()
            if next.process.isFrozen { next.process.frozenThreads.append(next) }
            guard next.process.isRunning, !next.process.isFrozen else { continue }
            self.current = next
            self.now += 1
            self.record(next.number &+ Int(self.now) << 16)
            self.turnCount.add(1, ordering: .relaxed)
            self.trace?("\(self.now) \(self.digest) \(self.runningThread)")
            return next
        }
    }

    func acquire(lock: UInt, waits: Bool) -> Bool {
        self.preempt()
        while self.locks.contains(lock) {
            guard waits else { return false }
            self.lockWaiters.append((lock, self.current))
            self.suspend(microseconds: nil)
        }
        self.locks.append(lock)
        self.current.lockCount += 1
        return true
    }

    func release(lock: UInt) {
        if let index = self.locks.lastIndex(of: lock) { self.locks.remove(at: index) }
        self.current.lockCount -= 1
        guard !self.lockWaiters.isEmpty else { return }
        for waiter in self.lockWaiters where waiter.lock == lock { self.wake(waiter.thread) }
        self.lockWaiters.removeAll { $0.lock == lock }
    }
}

/// The threads that wait for a change.
final class Condition: SimulatedSignal, @unchecked Sendable {
    private let scheduler: Scheduler
    private var waiters: [ScheduledThread] = []
    var isSet = false { didSet { if self.isSet { self.notify() } } }

    init(_ scheduler: Scheduler) { self.scheduler = scheduler }

    func notify() { for waiter in self.waiters { self.scheduler.wake(waiter) } }

    /// Waits until `isMet` returns true or the timeout has expired.
    func wait(milliseconds: Int64? = nil, until isMet: () -> Bool) {
        let thread = self.scheduler.current
        let deadline = milliseconds.map { self.scheduler.now + min(max($0, 0), .max / 8_000) * 1_000 + 1 }
        while !isMet(), self.scheduler.now < deadline ?? .max {
            self.waiters.append(thread)
            self.scheduler.suspend(microseconds: deadline.map { $0 - self.scheduler.now })
            self.waiters.removeAll { $0 === thread }
        }
    }

    func signal() { self.isSet = true }

    func wait(milliseconds: Int64?) {
        self.wait(milliseconds: milliseconds) { self.isSet }
        self.isSet = false
    }
}

/// A thread of the real operating system.
package final class RealThread {
    private static let stackBytes = 8 << 20
    private let run: () -> Void

    package init(_ run: @escaping () -> Void) { self.run = run }

    package func start() {
        var attributes = pthread_attr_t()
        unsafe pthread_attr_init(&attributes)
        defer { unsafe pthread_attr_destroy(&attributes) }
        unsafe pthread_attr_setstacksize(&attributes, Self.stackBytes)
        var thread = pthread_t()
        let code = unsafe pthread_create(
            &thread,
            &attributes,
            { argument in
                if let argument = unsafe argument {
                    unsafe Unmanaged<RealThread>.fromOpaque(argument).takeRetainedValue().run()
                }
                return nil
            },
            Unmanaged.passRetained(self).toOpaque()
        )
        precondition(code == 0, "cannot start a thread: error \(code)")
        pthread_detach(thread)
    }
}
