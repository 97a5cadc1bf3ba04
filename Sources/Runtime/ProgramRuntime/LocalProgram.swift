internal import ActorService
package import ConnectorKit
package import FluentSyntax
package import JobExecution
internal import JobPlan
internal import JobsCore
internal import Locks
internal import Platform
internal import QueryExecution
internal import WorkerService

/// A checked program that runs with its jobs in this process.
///
/// Isolation: ``run()`` and ``plans()`` block the calling thread; ``cancel()`` may be called from any thread.
package final class LocalProgram: RunnableProgram {
    private let program: Program
    private let context: ProgramContext
    private let definitions = Mutex<[ProgramDefinition]>([])

    /// Prepares a run.
    ///
    /// The program's sources and sinks are looked up in `connectors`.
    package init(
        _ program: Program,
        connectors: any ConnectorResolver,
        options: RunOptions,
        observer: any RunObserver
    ) {
        self.program = program
        self.context = ProgramContext(
            program: program,
            options: options,
            connectors: connectors,
            observer: observer
        )
    }

    /// Evaluates the program's top-level forms in order, and waits for its jobs and actors to finish.
    package func run() -> RunOutcome { self.run { _ in self.evaluate(runs: true) } }

    func run(evaluating evaluate: (ProgramContext) -> RunOutcome) -> RunOutcome {
        let outcome = evaluate(self.context)
        var hasEnded: Bool = false
        defer {
            self.context.services.close()
            self.context.jobStore.close()
            self.context.data.close(hasEnded: hasEnded)
            self.context.membership.end()
            self.context.nodeLog.drain()
        }
        let hasFailed = if case .finished = outcome { false } else { true }
        // Commit the writes that preceded the failure. A flush error is ignored, because the original failure is more
        // informative.
        if hasFailed { try? self.context.flushData() }
        if let reason = outcome.ending(of: self.context.source).failure, !self.context.wasCancelled {
            self.context.observer.topLevelFailed(reason)
            self.context.options.cluster?.streams?.detach()
        }
        // Actors keep running while any stream is running, and stop if a stream fails.
        let failed = self.context.waitForAll()
        let hasStreamFailed = failed?.state == .failed && failed?.stream != nil
        self.context.actors.finish(self.context, hasFailed: hasFailed || hasStreamFailed)
        // A program with streams remains unfinished after a failure, because it resumes.
        hasEnded = !self.context.wasCancelled && !hasStreamFailed && !self.context.hasCallsToReplay.withLock { $0 }
        // A stream that took a final checkpoint when it was stopped has lost nothing, so it is treated as finished.
        if self.context.wasCancelled, failed != nil || !self.context.hasSubmitted { return .cancelled }
        if case .finished = outcome, failed == nil {
            // Actors and jobs may have written data since the last form was evaluated.
            do { try self.context.flushEventual() } catch { return .failed(error.message) }
        }
        guard case .finished = outcome, let failed else { return outcome }
        // A cancelled job has no failure message.
        let reason = failed.failure.isEmpty ? "" : ": \(failed.failure)"
        return .failed("job \(failed.name) \(failed.state.rawValue)\(reason)")
    }

    private func evaluate(runs: Bool) -> RunOutcome {
        if runs, let problem = self.program.submissionProblem(.error) { return .refused([problem]) }
        do { if runs { try self.context.options.streaming.batches?.open() } } catch {
            if error.isOutage { self.context.observer.foundOutage(error.message) }
            return .failed(error.message)
        }
        if runs, let feed = self.context.options.streamFeed {
            feed.serve(self.program, in: self.context)
            return .finished
        }
        do throws(ProgramProblem) {
            if runs, let only = self.context.options.only { return try self.start(only) }
            var evaluation = try ProgramEvaluation(self.program, context: self.context, isPlanning: !runs)
            defer { self.definitions.withLock { $0 = evaluation.definitions } }
            try evaluation.run()
            if let problem = evaluation.unplanned { throw problem }
            if runs {
                try evaluation.submitOnlyJob()
                self.context.options.cluster?.streams?.noteEvaluated()
                self.context.observer.topLevelEvaluated()
                try evaluation.serve()
                self.reportIdleStreams(among: evaluation.definitions)
            }
            return .finished
        } catch {
            return error.outcome
        }
    }

    /// Names the streams that the top level has defined, and has ended without submitting.
    private func reportIdleStreams(among definitions: [ProgramDefinition]) {
        guard !self.context.wasCancelled, !self.context.isSimulated else { return }
        let submitted = Set(self.context.jobs.all.map(\.definition.name))
        for case .stream(let stream, _) in definitions where !submitted.contains(stream.name) {
            // A program that mentions the stream has chosen not to submit it in this run.
            let isMentioned = self.program.forms.contains { form in
                form.containsAny { if case .global(stream.name) = $0.kind { true } else { false } }
            }
            let advice = isMentioned ? "" : "; add (submit-job \(stream.name)) to run it"
            self.context.observer.log(
                isMentioned ? .info : .warning,
                "the stream \(stream.name) is defined, but was never started\(advice)"
            )
        }
    }

    /// Starts a job that was defined in the submitting process.
    private func start(_ job: SubmittedJob) throws(ProgramProblem) -> RunOutcome {
        do {
            guard job.name != ActorPublication.jobName else {
                try self.context.actors.publish(try ActorProgram(job.optionValues), in: self.context)
                return .finished
            }
            let definition = try job.definition(in: self.program, parameters: self.context.options.parameters)
            _ = try self.context.start(definition, at: definition.range)
            return .finished
        } catch let code as EvaluationError.Code {
            throw .failed(code.message)
        } catch let refusal as WorkerRefusal {
            throw .failed(refusal.reason)
        } catch {
            throw .failed("\(error)")
        }
    }

    /// Plans every job of the program without running any.
    ///
    /// Only definitions are evaluated.
    package func plans() -> Result<[ProgramPlan], ProgramProblem> {
        switch self.evaluate(runs: false) {
        case .finished, .cancelled:
            self.checkedPlans()
        case .failed(let text): .failure(.failed(text))
        case .refused(let diagnostics): .failure(.refused(diagnostics))
        }
    }

    /// Creates a simulation for each of the program's batch jobs.
    ///
    /// Also returns an explanation for each job that cannot be simulated.
    package func simulations() -> Result<(jobs: [JobSimulation], others: [String]), ProgramProblem> {
        switch self.plans() {
        case .failure(let problem): return .failure(problem)
        case .success(let plans):
            var jobs: [JobSimulation] = []
            var others: [String] = self.program.unplannedJobs(among: plans).map { "\($0.message); \($0.help)" }
            let outputs = self.definitions.withLock { $0 }.flatMap(\.outputDirectories)
            for plan in plans {
                switch plan {
                case .stream(let stream, _):
                    others.append("\(stream.definition.name) is a stream, so it is not simulated")
                case .dataflow(let job): others.append("\(job.name) is a dataflow, and dataflows are not simulated")
                case .job(let job):
                    let input = FilePatterns(job.definition.input.settings(overwriting: false))
                    guard input == nil || input?.without(directories: outputs) == input else {
                        let name = job.definition.name
                        others.append(
                            "\(name) is not simulated, because it reads the output of another job and simulations "
                                + "write no output"
                        )
                        continue
                    }
                    do {
                        jobs.append(try JobSimulation(job, self.context))
                    } catch {
                        return .failure(.failed("\(job.definition.name): \(error.code.message)"))
                    }
                }
            }
            return .success((jobs, others))
        }
    }

    /// Returns the jobs that the program defines, without running any.
    ///
    /// If a definition fails, only the earlier ones are returned.
    package func evaluatedDefinitions() -> [ProgramDefinition] {
        _ = self.evaluate(runs: false)
        return self.definitions.withLock { $0 }
    }

    private func checkedPlans() -> Result<[ProgramPlan], ProgramProblem> {
        let plans: [ProgramPlan]
        do throws(DataflowRefusal) {
            let definitions = self.definitions.withLock { $0 }
            plans = try definitions.map { definition throws(DataflowRefusal) in try self.context.plan(definition) }
        } catch {
            return .failure(.refused([error.diagnostic]))
        }
        let unset = plans.flatMap(\.unsetParameters).map { parameter in
            let code = EvaluationError.Code.unsetParameter(name: parameter.name)
            return Diagnostic(.error, code.name, code.message, at: parameter.range)
        }
        return unset.isEmpty ? .success(plans) : .failure(.refused(unset))
    }

    /// Stops the running jobs.
    ///
    /// ``run()`` then returns `.cancelled`.
    package func cancel() { self.context.cancel() }
}

/// The reason why a program cannot be planned.
package enum ProgramProblem: Error, Sendable {
    case refused([Diagnostic])
    case failed(String)

    var outcome: RunOutcome {
        switch self {
        case .refused(let diagnostics): .refused(diagnostics)
        case .failed(let text): .failed(text)
        }
    }
}
