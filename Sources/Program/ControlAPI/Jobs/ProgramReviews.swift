import HTTPTypes
internal import JobManagement
import JobsCore
import NIOPosix
internal import NodeRuntime
import Platform
import ProgramRuntime
import Synchronization

/// Looks at programs before they are taken, on a few threads of its own.
///
/// What somebody's program makes a node compute holds up nobody else's request.
final class ProgramReviews: Sendable {
    private let runtime: RuntimeConfiguration
    private let openCount = Mutex(0)

    /// Those of all nodes of this process; they live as long as it does.
    private static let threads = {
        let threads = NIOThreadPool(numberOfThreads: 4)
        threads.start()
        return threads
    }()

    /// Programs that are looked at or wait for that; more are refused.
    private static let openLimit = 64

    /// For all top-level forms of a program together: what they haven't defined by then is found out when it runs.
    private static let evaluationLimit = Duration.seconds(5)

    init(_ runtime: RuntimeConfiguration) { self.runtime = runtime }

    /// Checks a program.
    func check(_ program: JobSubmission) async throws -> ProgramReview {
        let runtime = self.runtime
        return try await self.onThread { runtime.review(program) { false } }
    }

    /// Checks a program, and evaluates what it defines, as long as its client is there.
    func evaluate(_ program: JobSubmission, for client: ClientPresence) async throws -> ProgramReview {
        let runtime = self.runtime
        return try await self.onThread {
            let clock = SystemMonotonicClock()
            let end = clock.now + Self.evaluationLimit
            return runtime.review(program) { !client.isGone && clock.now < end }
        }
    }

    /// Returns why a program cannot continue from the checkpoints of a job, if that is known without running it.
    func objection(toReplacing job: JobCatalog.Job, with program: JobSubmission) async throws -> String? {
        let runtime = self.runtime
        return try await self.onThread {
            let clock = SystemMonotonicClock()
            let end = clock.now + Self.evaluationLimit
            return runtime.objection(toReplacing: job, with: program) { clock.now < end }
        }
    }

    /// Does something with a program that may take long.
    func onThread<Result: Sendable>(_ work: @escaping @Sendable () throws -> Result) async throws -> Result {
        let hasRoom = self.openCount.withLock { count in
            guard count < Self.openLimit else { return false }
            count += 1
            return true
        }
        guard hasRoom else {
            throw Problem(
                .tooManyRequests,
                "can't look at the program yet: \(Self.openLimit) others are being looked at; try again"
            )
        }
        defer { self.openCount.withLock { $0 -= 1 } }
        return try await Self.threads.runIfActive(work)
    }
}
