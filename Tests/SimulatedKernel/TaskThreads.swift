import Platform

/// The function through which the Swift runtime passes jobs to the global executor, if it is set.
@_silgen_name(raw: "swift_task_enqueueGlobal_hook")
nonisolated(unsafe) var enqueueHook: (@convention(c) (_ job: UInt, _ original: UInt) -> Void)

/// The threads of one process that replace Swift's global executor.
final class TaskThreads: @unchecked Sendable {
    private let scheduler: Scheduler
    private var jobs: [UnownedJob] = []
    private var idle: [ScheduledThread] = []

    private init(_ scheduler: Scheduler) { self.scheduler = scheduler }

    /// Makes each task run in the simulated process that starts or resumes it.
    static func install() {
        unsafe enqueueHook = { job, _ in
            guard let kernel = OperatingSystem.simulated as? Kernel else { return }
            let threads = kernel.process.tasks ?? TaskThreads(kernel.scheduler)
            kernel.process.tasks = threads
            threads.add(unsafe unsafeBitCast(job, to: UnownedJob.self))
        }
    }

    private func add(_ job: UnownedJob) {
        self.jobs.append(job)
        if let thread = self.idle.popLast() { return self.scheduler.wake(thread) }
        _ = self.scheduler.start(name: "task", in: self.scheduler.current.process) {
            // The runtime represents the global executor by two zero words.
            let executor = unsafe unsafeBitCast((0, 0), to: UnownedSerialExecutor.self)
            while true {
                while !self.jobs.isEmpty {
                    let job = self.jobs.removeFirst()
                    unsafe job.runSynchronously(on: executor)
                }
                self.idle.append(self.scheduler.current)
                self.scheduler.suspend(microseconds: nil)
            }
        }
    }
}
