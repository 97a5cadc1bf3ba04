internal import CoreTypes
internal import Engine
internal import FluentSyntax
internal import JobExecution
internal import JobsCore
internal import Locks
internal import Platform

/// The earlier jobs that a job must wait for before it starts.
struct JobPrerequisites: Sendable {
    var entries: [(job: RunningJob, condition: JobOrder.Prerequisite.Condition)] = []

    private static let pollMilliseconds: Int64 = 10

    /// Blocks until all conditions hold or `isCancelled` returns true.
    ///
    /// - Returns: The reason why the job must not start, if a job that writes one of its inputs failed or was
    ///   cancelled.
    func wait(unless isCancelled: () -> Bool) -> String? {
        let pause = Wakeup()
        for (job, condition) in self.entries {
            while !job.hasEnded, condition != .started || job.state == .created {
                if isCancelled() { return nil }
                pause.wait(milliseconds: Self.pollMilliseconds)
            }
            guard case .finished(let output) = condition else { continue }
            let summary = job.wait()
            guard summary.state != .finished else { continue }
            let outcome = summary.state == .failed ? "failed" : "was cancelled"
            return
                "it was not started, because its input \(output.summary) is written by job \(summary.name), which "
                + outcome
        }
        return nil
    }
}

/// A job that starts only after its prerequisites are met.
///
/// Its input files are not listed until then.
final class DeferredJob: JobDriver {
    private struct State {
        var driver: (any JobDriver)?
        var phase = JobState.created
        var isCancelled = false
    }

    let id: JobID
    private let name: String
    private let prerequisites: JobPrerequisites
    private let source: SourceFile

    /// A function that creates the job.
    ///
    /// It is released after use, because it refers to the program that owns this job.
    private let make: Mutex<(@Sendable () throws(EvaluationError) -> any JobDriver)?>  // tidy:allow taken once
    private let state = Mutex(State())

    init(
        id: JobID,
        name: String,
        after prerequisites: JobPrerequisites,
        source: SourceFile,
        make: @escaping @Sendable () throws(EvaluationError) -> any JobDriver
    ) {
        self.id = id
        self.name = name
        self.prerequisites = prerequisites
        self.source = source
        self.make = Mutex(make)
    }

    private var isCancelled: Bool { self.state.withLock { $0.isCancelled } }

    func run() -> JobSummary {
        let make = self.make.withLock { $0.take() }
        let obstacle = self.prerequisites.wait { self.isCancelled }
        guard let make, !self.isCancelled else { return self.end(.cancelled, failure: "") }
        if let obstacle { return self.end(.failed, failure: obstacle) }
        do {
            let driver = try make()
            self.state.withLock { $0.driver = driver }
            if self.isCancelled { driver.cancel() }
            return driver.run()
        } catch {
            let diagnostic = Diagnostic(.error, error.code.name, error.code.message, at: error.range)
            return self.end(.failed, failure: DiagnosticRenderer(source: self.source).text(diagnostic))
        }
    }

    private func end(_ phase: JobState, failure: String) -> JobSummary {
        self.state.withLock { $0.phase = phase }
        return JobSummary(
            id: self.id,
            name: self.name,
            state: phase,
            failure: failure,
            input: "",
            output: "",
            elapsed: .zero
        )
    }

    func snapshot() -> JobSnapshot {
        let (driver, phase) = self.state.withLock { ($0.driver, $0.phase) }
        return driver?.snapshot() ?? JobSnapshot(id: self.id, name: self.name, state: phase, elapsed: .zero)
    }

    func cancel() {
        let driver = self.state.withLock { state in
            state.isCancelled = true
            return state.driver
        }
        driver?.cancel()
    }
}
