import Dispatch
import NIOCore

/// An event loop on a scheduled thread, with timers in simulated time.
final class SimulatedLoop: NIOSerialEventLoopExecutor, @unchecked Sendable {
    let process: SimulatedProcess
    var channels: [SimulatedChannel] = []

    private let scheduler: Scheduler
    private let change: Condition
    private var thread: ScheduledThread?
    private var tasks: [() -> Void] = []
    private var timers: [Int: (EventLoopError?) -> Void] = [:]
    private var timerCount = 0
    private(set) var isShutDown = false

    init(_ scheduler: Scheduler) {
        self.scheduler = scheduler
        self.process = scheduler.current.process
        self.change = Condition(scheduler)
        _ = scheduler.start(name: "loop", in: self.process) {
            self.thread = scheduler.current
            while true {
                self.change.wait { !self.tasks.isEmpty }
                for task in exchange(&self.tasks, with: []) { task() }
            }
        }
    }

    var inEventLoop: Bool { self.scheduler.current === self.thread }
    var now: NIODeadline { .uptimeNanoseconds(UInt64(self.scheduler.now) * 1_000) }

    func execute(_ task: @escaping @Sendable () -> Void) { if !self.isShutDown { self.post(task) } }

    func post(_ task: @escaping () -> Void) {
        self.tasks.append(task)
        self.change.notify()
    }

    func scheduleTask<T>(deadline: NIODeadline, _ task: @escaping @Sendable () throws -> T) -> Scheduled<T> {
        self.scheduleTask(in: deadline - self.now, task)
    }

    func scheduleTask<T>(in delay: TimeAmount, _ task: @escaping @Sendable () throws -> T) -> Scheduled<T> {
        let promise = self.makePromise(of: T.self)
        self.timerCount += 1
        let number = self.timerCount
        self.timers[number] = { error in
            if let error { return promise.fail(error) }
            promise.assumeIsolatedUnsafeUnchecked().completeWith(Result(catching: task))
        }
        self.scheduler.after(microseconds: max(delay.nanoseconds / 1_000, self.scheduler.timerMilliseconds * 1_000)) {
            if self.timers[number] != nil { self.execute { self.finishTimer(number, nil) } }
        }
        return Scheduled(promise: promise) { self.post { self.finishTimer(number, .cancelled) } }
    }

    private func finishTimer(_ number: Int, _ error: EventLoopError?) {
        let timer = self.timers.removeValue(forKey: number)
        timer?(error)
    }

    func shutdownGracefully(queue: DispatchQueue, _ callback: @escaping @Sendable ((any Error)?) -> Void) {
        self.post {
            for channel in self.channels { channel.close(promise: nil) }
            self.post {
                for number in self.timers.keys.sorted() { self.finishTimer(number, .shutdown) }
                self.isShutDown = true
                callback(nil)
            }
        }
    }
}
