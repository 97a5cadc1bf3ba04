import APIClient
import CoreTypes
import Foundation
import JobExecution
import JobsCore
import ModelConnectors
import SimulatedKernel

/// One job on a cluster, or two of which the second reads the output of the first.
final class ClusterStreams: Pipeline {
    let life: Life
    let world: World
    let cluster: Cluster
    let programs: [StreamProgram]

    /// Whether an edit may not have been deployed.
    private var isEditPending = false
    private var isEdited: Bool { self.last.isEdited }

    init(_ life: Life) {
        let (world, plan) = (life.world, life.world.plan)
        self.life = life
        self.world = world
        self.cluster = Cluster(life.hosts)
        let first =
            plan.shape == .chain ? [StreamProgram("clean", .copy, from: "in", to: "mid", .topic, in: world)] : []
        let input = first.isEmpty ? "in" : "mid"
        self.programs = first + [StreamProgram("main", plan.operation, from: input, to: "out", plan.sink, in: world)]
    }

    var last: StreamProgram { self.programs[self.programs.count - 1] }

    func deploy() {
        self.cluster.start()
        for program in self.programs where !self.submit(program, seconds: 60) {
            self.world.violate("a valid program is accepted", program.file)
        }
    }

    @discardableResult
    func submit(_ program: StreamProgram, _ options: String..., seconds: Int = 5) -> Bool {
        let arguments = program.install(on: self.world.home.machine) + ["--workers", "\(program.workerCount)"]
        return self.cluster.weir(["submit"] + arguments + options + program.resumptionOptions, seconds: seconds)
            .succeeded
    }

    /// Returns the newest open job of a program, or else the one that has its newest checkpoint.
    func job(of program: StreamProgram) -> JobDocument? {
        let jobs = self.cluster.jobs?.filter { $0.program == program.file } ?? []
        return jobs.last { !$0.hasEnded } ?? jobs.last { $0.checkpoints != nil } ?? jobs.last
    }

    func perform(_ kind: EventKind, _ random: inout SplitMix64) {
        let program = kind == .editSink ? self.last : random.pick(self.programs)
        guard let job = self.job(of: program) else { return }
        switch kind {
        case .replace, .editSource, .editSink:
            guard !job.hasEnded else { return self.resume(program, from: job) }
            program.edit(kind == .replace ? .rescale : kind, self.life.feed, &random)
            if kind == .replace, !self.world.plan.startsMixed { program.hasSecondCount.toggle() }
            self.isEditPending = self.isEdited
            self.submit(program, "--replace")
        case .rescale: self.cluster.weir(["rescale", job.id, "\(random.next(in: 1..<5))"])
        case .savepoint: self.cluster.weir(["savepoint", job.id, "s3://lake/savepoints/\(random.next())"])
        case .stopAndResume:
            self.cluster.weir(["cancel", job.id])
            if let stopped = self.job(of: program), stopped.hasEnded { self.resume(program, from: stopped) }
        default: self.experiment(kind, on: job, &random)
        }
    }

    /// Submits a program again, unless its job has failed without using up its restarts or its first attempt.
    private func resume(_ program: StreamProgram, from job: JobDocument) {
        if job.state == .failed {
            self.world.reached.insert("failure of a job")
            guard let failure = job.result?.failure,
                job.result?.health?.warnings.contains(where: { $0.kind == .failed }) != false
            else { self.world.violate("a failed job names its cause", job.json) }
            self.world.note("\(job.id) has failed: \(failure)")
            let failureCount = Self.failureCount(of: job)
            let isRefusal = program.sinkName != "o"
            if !isRefusal, failureCount > 0, job.restarts?.count ?? 0 < 7 {
                self.world.violate("a job uses its restarts before it fails", job.json)
            }
            program.follow(failure)
        }
        self.submit(program, "--from", job.id)
    }

    func observe() {
        for program in self.programs where program.sink != .map { _ = self.checkedRows(of: program) }
        for job in self.cluster.jobs ?? [] where !job.hasEnded && !self.life.hasEnded { self.checkStatus(of: job) }
    }

    private func checkStatus(of job: JobDocument) {
        if !self.isEdited, !self.world.hasLostCounts,
            let warning = job.health?.warnings.first(where: { $0.kind == .mismatch })
        {
            self.world.violate("a field that a checkpoint has seen is not missing", warning.line)
        }
        let outage = job.restarts?.reasons.first {
            $0.isFailure && $0.reason.contains("the model broker did not respond")
        }
        if let outage { self.world.violate("an outage does not use up restarts", outage.reason) }
    }

    private func expectation(of program: StreamProgram) -> Expectation {
        program === self.last ? self.life.feed.expectation : self.life.feed.copies
    }

    private func checkedRows(of program: StreamProgram) -> [Row] {
        struct Page: Decodable {
            struct Entry: Decodable {
                let value: Row
            }
            let items: [Entry]
        }
        let entries = program.sink == .map ? self.cluster.get("/v1/maps/out", as: Page.self)?.items : nil
        let rows = entries?.map(\.value) ?? program.rows
        if let wrong = self.expectation(of: program).wrongRow(in: rows),
            !self.life.hasEnded
        {
            self.world.violate("no row is wrong or repeated", wrong)
        }
        return rows
    }

    func missingOutput(upTo burst: Int) -> String? {
        var problems: [String] = []
        for program in self.programs {
            guard let job = self.job(of: program) else { return "\(program.file) has no job" }
            if job.hasEnded {
                self.resume(program, from: job)
                return "the job has ended: \(job.result.json)"
            }
            if self.isEditPending, program === self.last {
                self.isEditPending = !self.submit(program, "--replace", seconds: 60)
            }
            let (rows, expectation) = (self.checkedRows(of: program), self.expectation(of: program))
            var problem = expectation.wrongRow(in: rows) ?? expectation.missingRows(in: rows, upTo: burst)
            if rows.isEmpty { problem = "there is no output" }
            if let problem { problems.append("\(problem); \(job.id) has \(job.health.json)") }
        }
        return problems.first
    }

    func leftover() -> String? {
        for program in self.programs { program.checkOrder() }
        // The next attempt of a job may be the one that a fault has already doomed.
        if let missing = self.missingOutput(upTo: 0) { return missing }
        guard let jobs = self.cluster.jobs?.filter({ !$0.hasEnded }), jobs.count == self.programs.count else {
            return "the open jobs are not those of the programs"
        }
        var lasting: [HealthWarning.Kind] =
            self.isEdited || self.world.hasLostCounts ? [.changedDefinitions, .mismatch] : []
        lasting += self.world.plan.skipsErrors ? [.rejectedRecords] : []
        for job in jobs {
            self.checkStatus(of: job)
            guard let health = job.health, job.isStopping != true else { return "\(job.id) is not running" }
            if let problem = health.leftover(except: lasting) ?? self.cluster.obsoleteShare(of: job) { return problem }
            if self.world.plan.skipsErrors, !self.world.hasLostCounts,
                !health.warnings.contains(where: { $0.kind == .rejectedRecords })
            {
                return "the rejected record is forgotten: \(health.json)"
            }
        }
        return nil
    }

    func wrongStatus(_ kinds: [HealthWarning.Kind], cause: String) -> String? {
        guard let listed = self.job(of: kinds.contains(.lostOutput) ? self.last : self.programs[0]) else {
            return "there is no job"
        }
        for (place, job) in [("the list", listed), ("the job", self.cluster.job(listed.id))] {
            let health = job?.health ?? job?.result?.health
            let hasFailed = kinds.contains(.failed) && job?.state == .failed && job?.result.json.contains(cause) == true
            guard hasFailed || health?.names(kinds, cause: cause) == true else { return "\(place) has \(health.json)" }
        }
        let why = self.cluster.weir(["why", listed.id]).text
        return why.contains(cause) ? nil : "weir why says: \(why)"
    }

    func remove() {
        self.cancel { _ in true }
        self.cluster.expectIdle()
        guard !self.life.hasEnded else { return }
        for program in self.programs { _ = self.checkedRows(of: program) }
        self.last.expectNothingOpen()
    }

    func cancel(where isSelected: (JobDocument) -> Bool) {
        self.world.expect("a cancelled job ends", everyMilliseconds: 500) {
            guard let jobs = self.cluster.jobs?.filter({ !$0.hasEnded && isSelected($0) }) else {
                return "no node responds"
            }
            for job in jobs where job.isStopping != true { _ = self.cluster.send(.delete, "/v1/jobs/\(job.id)") }
            return jobs.first?.json
        }
    }
}
