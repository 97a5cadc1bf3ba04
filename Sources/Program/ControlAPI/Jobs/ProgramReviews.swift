import DataService
import EventLoops
import HTTPTypes
internal import JobManagement
import JobsCore
import Locks
internal import NodeRuntime
import Platform
import ProgramRuntime

/// A checker that examines programs on a dedicated thread pool before they are accepted.
///
/// A program that is slow to check therefore does not delay other clients' requests.
final class ProgramReviews: Sendable {
    let runtime: RuntimeConfiguration
    let data: any DataLog
    let catalog: ReplicatedCatalog
    private let openCount = Mutex(0)

    /// The thread pool, which is shared by all nodes in this process and never shut down.
    private static let threads = {
        let threads = BlockingThreads(count: 4)
        threads.start()
        return threads
    }()

    /// The maximum number of running and queued checks.
    ///
    /// Additional requests are rejected.
    private static let openLimit = 64

    /// The time limit for evaluating a program's top-level forms during a check.
    ///
    /// Definitions that are not reached in time are discovered only when the program runs.
    static let evaluationLimit = Duration.seconds(5)

    init(_ runtime: RuntimeConfiguration, data: any DataLog) {
        (self.runtime, self.data, self.catalog) = (runtime, data, ReplicatedCatalog(data))
    }

    /// Checks a program.
    func check(_ program: JobSubmission) async throws -> ProgramReview {
        let runtime = self.runtime
        return try await self.onThread { runtime.review(program) { false } }
    }

    /// Checks a program and evaluates its definitions.
    ///
    /// Evaluation stops if the client disconnects.
    func evaluate(_ program: JobSubmission, for client: ClientPresence) async throws -> ProgramReview {
        let runtime = self.runtime
        return try await self.onThread {
            let clock = SystemMonotonicClock()
            let end = clock.now + Self.evaluationLimit
            return runtime.review(self.data.addingSecrets(to: program)) { !client.isGone && clock.now < end }
        }
    }

    /// Checks, without running the program, whether it can resume from a job's checkpoints.
    ///
    /// Returns the incompatibility, or nil if none is found.
    func objection(toReplacing job: JobCatalog.Job, with program: JobSubmission) async throws -> ReplacementObjection? {
        let runtime = self.runtime
        return try await self.onThread {
            let clock = SystemMonotonicClock()
            let end = clock.now + Self.evaluationLimit
            var job = job
            job.program = self.data.addingSecrets(to: job.program)
            return runtime.objection(toReplacing: job, with: self.data.addingSecrets(to: program)) { clock.now < end }
        }
    }

    func changes(replacing job: JobCatalog.Job?, with program: JobSubmission) async throws -> [PlannedChange] {
        let runtime = self.runtime
        return try await self.onThread {
            let clock = SystemMonotonicClock()
            let end = clock.now + Self.evaluationLimit
            var job = job
            if let old = job?.program { job?.program = self.data.addingSecrets(to: old) }
            return runtime.changes(replacing: job, with: self.data.addingSecrets(to: program)) { clock.now < end }
        }
    }

    /// Runs potentially slow work on the thread pool.
    func onThread<Result: Sendable>(_ work: @escaping @Sendable () throws -> Result) async throws -> Result {
        let hasCapacity = self.openCount.withLock { count in
            guard count < Self.openLimit else { return false }
            count += 1
            return true
        }
        guard hasCapacity else {
            throw Problem(
                .tooManyRequests,
                "cannot check the program yet: \(Self.openLimit) other programs are being checked; try again"
            )
        }
        defer { self.openCount.withLock { $0 -= 1 } }
        return try await Self.threads.runIfActive(work)
    }
}
