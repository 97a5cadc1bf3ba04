package import CoreTypes
package import Environment
package import JobsCore
internal import Locks
internal import Platform

/// A thread pool that runs the regions (sets of subtasks that start together) of a single-process job.
///
/// The threads live for the whole job, so that short queries do not pay for thread creation in every stage.
///
/// ## Order of calls
///
/// For each region, call `open` and then `begin`, after all subtasks of the previous region have ended. `post` and
/// `cancel` apply to the region that was opened last. Call `join` once, after all subtasks have ended.
///
/// Isolation: any thread.
package final class LocalWorker: Sendable {
    private struct State {
        var region: Worker?

        /// The regions that each thread has yet to run.
        var queues: [[Worker]]
        var isEnding = false

        /// The stages whose intermediate rows have not been released, sorted by last consumer in descending order.
        var kept: [(stage: Int, lastConsumer: Int)]
    }

    private let work: BatchWork
    private let threads: SubtaskThreads
    private let counters: [[WorkerCounters]]
    private let state: Mutex<State>

    /// Creates the worker without starting its threads.
    ///
    /// `threadCount` must be at least 1.
    package init(_ work: BatchWork, threadCount: Int) {
        let usable = work.graph == nil ? threadCount : work.stages.reduce(1) { max($0, $1.parallelism) }
        let count = min(threadCount, usable)
        let kept = work.lastConsumers.enumerated().compactMap { stage, consumer in consumer.map { (stage, $0) } }
        self.work = work
        self.threads = SubtaskThreads(count: count, name: Worker.threadName)
        self.counters = work.stages.map { stage in (0..<stage.parallelism).map { _ in WorkerCounters() } }
        self.state = Mutex(State(queues: Array(repeating: [], count: count), kept: kept.sorted { $0.1 > $1.1 }))
    }

    /// The current metrics of each subtask, by stage.
    package var metrics: [[WorkMetrics]] { self.counters.map { $0.map(\.metrics) } }

    /// Creates a region without starting it or calling any of the job's code.
    package func open(_ attempts: [SubtaskAttempt], report: any WorkerReport) {
        var share = WorkerShare(attempts)
        share.isTimed = self.work.graph != nil
        // Graph stages keep their own output rows, whereas a map sends its rows to the reducers' inboxes.
        if self.work.graph == nil, self.work.stages.count > 1 { share.consumingStage = 1 }
        let region = Worker(
            work: self.work,
            share: share,
            threads: self.threads,
            counters: { [counters] in counters[$0.subtask.stage.rawValue][$0.subtask.index] },
            report: report
        )
        self.state.withLock { $0.region = region }
    }

    /// Starts the most recently opened region.
    ///
    /// `stage` is its first stage.
    package func begin(stage: Int) throws(EnvironmentError) {
        self.release(before: stage)
        let busy = self.state.withLock { state -> [Int] in
            guard let region = state.region else { return [] }
            let busy = state.queues.indices.filter(region.hasSubtasks)
            for thread in busy { state.queues[thread].append(region) }
            return busy
        }
        guard self.threads.hasStarted else { return try self.threads.start { self.run(thread: $0) } }
        for thread in busy { self.threads.wakeups[thread].signal() }
    }

    package func post(_ message: SubtaskMessage, to subtask: SubtaskID) {
        self.state.withLock { $0.region }?.post(message, to: subtask)
    }

    /// Makes one subtask abort at its next step.
    package func cancel(_ subtask: SubtaskID) { self.state.withLock { $0.region }?.cancel(subtask) }

    /// Stops the threads and releases any intermediate rows that stages still hold.
    package func join() {
        self.state.withLock { $0.isEnding = true }
        for wakeup in self.threads.wakeups { wakeup.signal() }
        self.threads.join()
        // Break the reference cycle with the job, to which the regions report.
        self.state.withLock { ($0.region, $0.queues) = (nil, []) }
        self.release(before: .max)
    }

    private func release(before stage: Int) {
        guard let job = self.work.graph else { return }
        while let done = self.state.withLock({ $0.kept.last?.lastConsumer ?? .max < stage ? $0.kept.popLast() : nil }) {
            job.release(stage: done.stage)
        }
    }

    private func run(thread: Int) {
        while true {
            let (region, isEnding) = self.state.withLock { state in
                (state.queues[thread].isEmpty ? nil : state.queues[thread].removeFirst(), state.isEnding)
            }
            if let region {
                region.runThread(thread)
            } else if isEnding {
                return
            } else {
                self.threads.wakeups[thread].wait()
            }
        }
    }
}
