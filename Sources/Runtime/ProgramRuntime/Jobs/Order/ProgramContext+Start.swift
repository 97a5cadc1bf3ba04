internal import ConnectorKit
internal import CoreTypes
internal import Engine
internal import FluentSyntax
internal import JobExecution
internal import JobPlan
internal import JobsCore
internal import Locks

extension ProgramContext {
    /// Starts a job in this process or on the program's cluster, after the earlier jobs on which it depends.
    func start(
        _ definition: ProgramDefinition,
        arguments: Constant? = nil,
        at range: SourceRange
    ) throws(EvaluationError) -> RunningJob {
        let batch: BatchSubmission = self.submission(of: definition, arguments: arguments)
        try self.checkCanRun(definition, as: batch, at: range)
        if let key = batch.key, batch.finished == nil { try self.checkInputs(of: definition, key: key, at: range) }
        let job: RunningJob = try self.start(definition, as: batch, at: range)
        if let key = batch.key {
            self.batchRuns.withLock { $0.history.add(definition, key: key, isStale: batch.isStale) }
        }
        return job
    }

    func start(
        _ definition: ProgramDefinition,
        as batch: BatchSubmission,
        at range: SourceRange
    ) throws(EvaluationError) -> RunningJob {
        let footprint = definition.footprint(stopsWhenIdle: self.options.settings.untilIdle != nil)
        if batch.finished == nil {
            _ = try self.rebuildOutputs(readBy: footprint.snapshots + footprint.subscriptions, at: range)
        }
        let decision = self.jobs.decide(footprint)
        let earlier = self.jobs.all
        for hazard in decision.hazards {
            self.observer.log(.warning, "job \(definition.name): \(Self.text(of: hazard, earlier))")
        }
        let prerequisites = JobPrerequisites(entries: decision.prerequisites.map { (earlier[$0.job], $0.condition) })
        let driver = try self.makeDriver(definition, as: batch, after: prerequisites, among: earlier, at: range)
        let running: RunningJob
        do {
            running = try RunningJob(definition, job: driver, observer: self.observer)
        } catch {
            throw EvaluationError(.host(message: "\(error)"), at: range)
        }
        self.jobs.add(running, footprint)
        if self.wasCancelled { running.cancel() }
        return running
    }

    private func makeDriver(
        _ definition: ProgramDefinition,
        as batch: BatchSubmission,
        after prerequisites: JobPrerequisites,
        among earlier: [RunningJob],
        at range: SourceRange
    ) throws(EvaluationError) -> any JobDriver {
        // A cluster assigns the job's ID and starts it immediately, so the submission itself has to wait.
        if self.options.submitsJobs {
            try self.wait(for: prerequisites, before: definition.name, at: range)
            return try self.submit(definition, at: range)
        }
        if case .stream(let stream, _) = definition, let streams = self.options.cluster?.streams {
            // Wait only for batch jobs, because the worker process handles dependencies between streams.
            let batches = JobPrerequisites(entries: prerequisites.entries.filter(\.job.isBatch))
            try self.wait(for: batches, before: definition.name, at: range)
            return try self.delegate(stream, to: streams, at: range)
        }
        let id = JobID(rawValue: "job-\(self.uuid().prefix(8))")
        let create: @Sendable () throws(EvaluationError) -> any JobDriver = { () throws(EvaluationError) in
            switch definition {
            case .job(let job): try self.makeDriver(job, id: id, after: earlier, at: range)
            case .dataflow(let dataflow): try self.makeDriver(dataflow, id: id, at: range)
            case .stream(let stream, let queries):
                try self.makeDriver(stream, queries, id: id, number: earlier.count, at: range)
            }
        }
        let make: @Sendable () throws(EvaluationError) -> any JobDriver = { () throws(EvaluationError) in
            try self.makeRecorded(definition, as: batch, id: id, after: earlier, create)
        }
        guard !prerequisites.entries.isEmpty else { return try make() }
        if let unset = (try? self.plan(definition))?.unsetParameters.first {
            throw EvaluationError(.unsetParameter(name: unset.name), at: unset.range)
        }
        return DeferredJob(id: id, name: definition.name, after: prerequisites, source: self.source, make: make)
    }

    private func wait(
        for prerequisites: JobPrerequisites,
        before name: String,
        at range: SourceRange
    ) throws(EvaluationError) {
        guard !prerequisites.entries.isEmpty else { return }
        let obstacle = prerequisites.wait { self.wasCancelled }
        if self.wasCancelled { throw EvaluationError(.cancelled, at: range) }
        if let obstacle { throw EvaluationError(.host(message: "job \(name) failed: \(obstacle)"), at: range) }
    }

    private static func text(of hazard: JobOrder.Hazard, _ jobs: [RunningJob]) -> String {
        switch hazard {
        case .readsUnfinished(let output, let writer):
            "it reads \(output.summary) while the stream \(jobs[writer].name) is still writing to it, and sees only "
                + "the output written so far; to read the complete output, run it after the stream has ended"
        case .writesAfterRead(let output, let reader):
            "it writes \(output.summary), but job \(jobs[reader].name) was submitted first and reads the previous "
                + "contents; submit the writer first, or await \(jobs[reader].name) if this order is intended"
        }
    }
}
