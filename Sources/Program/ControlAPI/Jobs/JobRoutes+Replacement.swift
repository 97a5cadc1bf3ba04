import ClusterCore
import ClusterService
import CoreTypes
import HTTPTypes
internal import JobManagement
import JobsCore
import NodeRuntime

/// A submission's relationship to existing jobs of the same program, such as which job it replaces.
struct JobDeployment {
    /// The ID of the newest job at the time of the check.
    ///
    /// If set, the submission is rejected if a newer job with the same name has been submitted since.
    var newestJob: UInt64?
    var predecessor: UInt64 = 0

    /// The savepoint from which the replaced job started, used if that job stops before its first checkpoint.
    var savepoint: String?
    var remarks: [String] = []
}

/// The error for a program that cannot take over from a certain job.
struct ReplacementRefusal: Error {
    let job: UInt64
    let problem: Problem

    init(_ job: UInt64, _ message: String) { (self.job, self.problem) = (job, Problem(.conflict, message)) }
}

extension JobRoutes {
    /// The maximum number of active jobs with the same name that are compiled to look for conflicting definitions.
    ///
    /// The oldest jobs are examined first.
    private static let namesakesLimit = 64

    /// Decides which job a program replaces.
    ///
    /// - Throws: An error if the program conflicts with a running job or cannot resume from that job's state.
    func deployment(of program: JobSubmission, _ review: ProgramReview) async throws -> JobDeployment {
        let deployment = JobDeployment(predecessor: program.predecessor)
        guard program.job.isEmpty, review.definesStream || review.definesActors || program.replacesRunning else {
            return deployment
        }
        let jobs = try await self.jobs.all()
        guard program.key == nil || !jobs.contains(where: { $0.program.key == program.key }) else { return deployment }
        if review.definesStream, review.usesNodeServices {
            try await self.checkIsUpgraded(to: "run streams together with actors or data")
        }
        let namesakes = jobs.filter { $0.program.programName == program.programName && !$0.program.showsValues }
        if program.replacesRunning, let view = namesakes.last(where: \.program.holdsView) {
            try Self.checkIsNoView(view, to: "replace")
        }
        let named = jobs.first { $0.id == program.predecessor }
        let warnings = try await self.checkCanResume(named, with: program)
        guard program.replacesRunning else {
            try await self.checkAddition(of: program, review, to: namesakes)
            return JobDeployment(predecessor: program.predecessor, remarks: warnings)
        }
        guard named?.state.isTerminal != true else {
            return JobDeployment(predecessor: program.predecessor, remarks: warnings)
        }
        let open = try await self.deployed(among: named.map { [$0] } ?? namesakes)
        guard review.definesStream || review.definesTasks || open.contains(where: \.review.definesStream) else {
            return deployment
        }
        var replacement = JobDeployment(newestJob: jobs.last?.id ?? 0)
        if let old = try Self.choose(among: open.map(\.job), for: program, in: jobs) {
            try await self.checkCanReplace(old, with: program)
            replacement.predecessor = old.id
            if old.checkpoints.isEmpty { replacement.savepoint = old.program.savepoint }
        } else if let old = Self.interrupted(among: namesakes, in: jobs), program.savepoint.isEmpty,
            !program.settings.overwritesOutput
        {
            let name = JobName.text(of: old.id)
            let advice = "submit it with --from-start instead of --replace to start from the beginning"
            if let objection = try await self.reviews.objection(toReplacing: try await self.job(old.id), with: program)
            {
                throw ReplacementRefusal(old.id, "cannot resume from \(name): \(objection); \(advice)")
            }
            replacement.predecessor = try await self.predecessor(name, of: program.key)
            replacement.remarks = ["\(name) has ended, and the program resumes from its checkpoints; \(advice)"]
        }
        if try await !self.jobs.supportsHandover { replacement.newestJob = nil }
        return replacement
    }

    /// Throws if a program cannot resume from the checkpoints of a job that has ended.
    ///
    /// - Returns: A warning if the program no longer defines one of the job's streams, which is allowed.
    private func checkCanResume(_ old: JobCatalog.Job?, with program: JobSubmission) async throws -> [String] {
        guard let old, old.state.isTerminal, !old.checkpoints.isEmpty,
            let objection = try await self.reviews.objection(toReplacing: try await self.job(old.id), with: program)
        else { return [] }
        if case .missingStream = objection { return [objection.description] }
        let advice = "fix the program, or submit it with --from-start instead of --from to start from the beginning"
        throw Problem(.conflict, "cannot resume from \(JobName.text(of: old.id)): \(objection); \(advice)")
    }

    /// Checks a submission that does not use `--replace`.
    ///
    /// Such a submission must not start a second copy of running actors.
    private func checkAddition(
        of program: JobSubmission,
        _ review: ProgramReview,
        to namesakes: [JobCatalog.Job]
    ) async throws {
        let running = namesakes.filter { !$0.state.isTerminal && !$0.isCancelRequested }
        if review.definesActors, let old = try await self.deployed(among: running).last(where: \.review.definesActors) {
            throw Problem(
                .conflict,
                "\(JobName.text(of: old.job.id)) already runs the actors or services of a program named "
                    + "\(program.programName); submit this one with --replace to take them over, or give it another "
                    + "name"
            )
        }
    }

    /// Returns the active jobs that run a program's streams or actors, each with its source code and check results.
    private func deployed(among jobs: [JobCatalog.Job]) async throws -> [(job: JobCatalog.Job, review: ProgramReview)] {
        var found: [(job: JobCatalog.Job, review: ProgramReview)] = []
        for listed in jobs.filter({ !$0.state.isTerminal }).prefix(Self.namesakesLimit) {
            let job = try await self.job(listed.id)
            let review = try await self.reviews.check(job.program)
            if review.definesActors || review.definesStream { found.append((job, review)) }
        }
        return found
    }

    private static func choose(
        among open: [JobCatalog.Job],
        for program: JobSubmission,
        in jobs: [JobCatalog.Job]
    ) throws -> JobCatalog.Job? {
        let alike = open.filter { $0.program.hasParameters(of: program) }
        let candidates = alike.isEmpty ? open : alike
        for job in candidates { try Self.checkHasNoHandover(job.id, in: jobs) }
        guard candidates.count > 1 else { return candidates.first }
        let names = candidates.map { JobName.text(of: $0.id) }
        throw Problem(
            .conflict,
            "cannot determine which job to replace: \(names.joined(separator: ", ")) all run \(program.programName); "
                + "specify one, as in --replace --from \(names[0])"
        )
    }

    /// Returns a program's most recent job, provided that it was cancelled or failed and that no other job has resumed
    /// from it.
    private static func interrupted(among namesakes: [JobCatalog.Job], in jobs: [JobCatalog.Job]) -> JobCatalog.Job? {
        guard let last = namesakes.last(where: { $0.program.job.isEmpty && !$0.checkpoints.isEmpty }),
            last.state != .finished
        else { return nil }
        let isOutdated = jobs.contains {
            $0.program.predecessor == last.id && $0.state.isTerminal && !$0.checkpoints.isEmpty
        }
        return isOutdated ? nil : last
    }

    /// Throws if the job belongs to a materialized view, which only SQL statements may change.
    static func checkIsNoView(_ job: JobCatalog.Job, to action: String) throws {
        guard job.program.isView else { return }
        throw Problem(
            .conflict,
            "cannot \(action) \(JobName.text(of: job.id)): it belongs to a materialized view; use DROP MATERIALIZED "
                + "VIEW or CREATE OR REPLACE MATERIALIZED VIEW"
        )
    }

    /// Throws if the job is replacing another job or is being replaced.
    static func checkHasNoHandover(_ id: UInt64, in jobs: [JobCatalog.Job]) throws {
        guard let new = jobs.first(where: { $0.handover != nil && ($0.id == id || $0.program.predecessor == id) })
        else { return }
        throw Problem(
            .conflict,
            "\(JobName.text(of: new.id)) is replacing \(JobName.text(of: new.program.predecessor)); try again when "
                + "it has started"
        )
    }

    private func checkCanReplace(_ old: JobCatalog.Job, with program: JobSubmission) async throws {
        let name = JobName.text(of: old.id)
        try await self.checkIsUpgraded(to: "replace \(name) while it runs")
        let workers = await self.node.workerNodes
        // A node that has just restarted knows no members until it has replayed the directory.
        guard !workers.isEmpty else {
            throw Problem(.serviceUnavailable, "cannot replace \(name): no worker node is known to be up; try again")
        }
        var objection: String?
        if !program.savepoint.isEmpty {
            objection = "a replacement resumes from the job's last checkpoint, not from a savepoint"
        } else if workers.with(program.labels).isEmpty {
            objection = "no node has the labels \(program.labels)"
        } else {
            objection = try await self.reviews.objection(toReplacing: old, with: program)?.description
        }
        guard let objection else { return }
        throw ReplacementRefusal(
            old.id,
            "cannot replace \(name): \(objection); \(name) keeps running; fix the problem, or cancel the job and "
                + "submit the program with --from-start instead of --replace"
        )
    }

    private func checkIsUpgraded(to purpose: String) async throws {
        guard try await !self.jobs.supportsHandover else { return }
        throw Problem(.conflict, "cannot \(purpose): some nodes run an older version of Weir; upgrade them first")
    }

    /// Returns the error for a submission that the job catalog has rejected.
    func refusal(of program: JobSubmission, newestJob: UInt64?) async throws -> Problem {
        guard newestJob != nil, try await self.jobs.all().count(where: { !$0.state.isTerminal }) < JobCatalog.jobsLimit
        else {
            return Problem(
                .tooManyRequests,
                "cannot accept the job: \(JobCatalog.jobsLimit) jobs are already running or waiting; cancel some of "
                    + "them"
            )
        }
        return Problem(
            .conflict,
            "cannot replace \(program.programName): another request has changed its jobs in the meantime; check 'weir "
                + "jobs' and try again"
        )
    }
}

extension JobSubmission {
    fileprivate func hasParameters(of other: JobSubmission) -> Bool {
        self.parameters.elementsEqual(other.parameters) { $0 == $1 }
    }
}
