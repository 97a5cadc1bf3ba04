internal import Pieces
internal import QueryExecution
internal import ConnectorKit
internal import Engine
internal import FluentSyntax
internal import JobExecution
internal import JobManagement
internal import JobPlan
package import JobsCore
package import ProgramRuntime
internal import WorkerService

/// The reason why a program cannot resume from all of a job's checkpoints.
package enum ReplacementObjection: Sendable, CustomStringConvertible {
    case missingStream(String, isSQL: Bool)
    case incompatible(String)

    package var description: String {
        switch self {
        case .missingStream(let name, let isSQL):
            "the new program has no stream \(name), whose state and input positions would be lost"
                + (isSQL ? "; the stream of a SQL file is named after the file" : "")
        case .incompatible(let reason): reason
        }
    }
}

extension RuntimeConfiguration {
    /// The streams of a program, by their names.
    private typealias Outlines = [String: StreamOutline]

    private struct UnsetParameter: Error { let message: String }

    /// Checks, without running the program, whether it can resume from a job's checkpoints.
    ///
    /// Returns the incompatibility, or nil if none is found. The definitions of the old and new programs are evaluated
    /// for as long as `isWanted` returns true.
    package func objection(
        toReplacing job: JobCatalog.Job,
        with submission: JobSubmission,
        isWanted: @escaping @Sendable () -> Bool
    ) -> ReplacementObjection? {
        if job.program.isSQL || submission.isSQL {
            return self.objection(toReplacingQuery: job, with: submission, isWanted)
        }
        guard let old = self.checked(job.program), let new = self.checked(submission) else { return nil }
        let streams = old.streamNames.filter { name in
            job.checkpoints.isEmpty || job.checkpoints.contains { $0.stream == name }
        }
        if let lost = streams.first(where: { !new.streamNames.contains($0) }) {
            return .missingStream(lost, isSQL: false)
        }
        let after: Outlines
        do { after = try self.outlines(of: new, submission, isWanted) } catch { return .incompatible(error.message) }
        let before = (try? self.outlines(of: old, job.program, isWanted)) ?? [:]
        return Self.incompatibility(of: streams, before, after)
    }

    /// Lists what a program would keep of a job's state and positions, or what it would start if `job` is nil.
    package func changes(
        replacing job: JobCatalog.Job?,
        with submission: JobSubmission,
        isWanted: @escaping @Sendable () -> Bool
    ) -> [PlannedChange] {
        let before = job.map { self.outlines(of: $0.program, isWanted) } ?? [:]
        return PlannedChange.changes(from: before, to: self.outlines(of: submission, isWanted))
    }

    private func outlines(of program: JobSubmission, _ isWanted: @escaping @Sendable () -> Bool) -> Outlines {
        guard program.isSQL else {
            return self.checked(program).flatMap { try? self.outlines(of: $0, program, isWanted) } ?? [:]
        }
        let streams = self.findings(of: program, isWanted: isWanted).streams
        return streams.reduce(into: [:]) {
            let signatures: StateSignatures = $1.signatures.withoutGenerations
            $0[$1.name] = StreamOutline(signatures: signatures, sources: $1.sources, fingerprints: $1.fingerprints)
        }
    }

    /// Compares the stored state of two jobs, at least one of which is a SQL job.
    private func objection(
        toReplacingQuery job: JobCatalog.Job,
        with submission: JobSubmission,
        _ isWanted: @escaping @Sendable () -> Bool
    ) -> ReplacementObjection? {
        let (before, after) = (self.outlines(of: job.program, isWanted), self.outlines(of: submission, isWanted))
        if let lost = before.keys.sorted().first(where: { after[$0] == nil }),
            !submission.isSQL || submission.programName != job.program.programName
                || !self.findings(of: submission, isWanted: isWanted).mayHaveUncheckedStream
        {
            return .missingStream(lost, isSQL: true)
        }
        return Self.incompatibility(of: before.keys.sorted(), before, after)
    }

    private static func incompatibility(
        of streams: [String],
        _ before: Outlines,
        _ after: Outlines
    ) -> ReplacementObjection? {
        for name in streams {
            guard let was = before[name], let now = after[name] else { continue }
            let stored: [String: String] = was.signatures.shapes(convertedFor: now.signatures)
            if let changes = StateChanges.text(from: stored, to: now.signatures.shapes) {
                let hint: String = was.signatures.refusalHint(for: now.signatures)
                return .incompatible("the state of \(name) is incompatible with the new program: \(changes)\(hint)")
            }
        }
        return nil
    }

    private func checked(_ submission: JobSubmission) -> Program? {
        Frontend.check(SourceFile(name: submission.name, bytes: submission.source), connectors: self.checking).program
    }

    /// Returns the outlines of a program's streams, omitting streams whose definitions depend on run-time
    /// behaviour.
    private func outlines(
        of program: Program,
        _ submission: JobSubmission,
        _ isWanted: @escaping @Sendable () -> Bool
    ) throws(UnsetParameter) -> Outlines {
        var options = RunOptions()
        options.parameters = submission.runParameters
        options.isWanted = isWanted
        let connectors = self.connectors(options.parameters)
        let plans = LocalProgram(program, connectors: connectors, options: options, observer: ProgramReport()).plans()
        if case .failure(.refused(let diagnostics)) = plans,
            let unset = diagnostics.first(where: { $0.code == EvaluationError.Code.unsetParameter(name: "").name })
        {
            throw UnsetParameter(message: unset.message)
        }
        var limits = MachineLimits()
        limits.timeZones = ProgramTimeZones.load(for: program, parameters: options.parameters)
        var outlines: Outlines = [:]
        for case .stream(let plan, _) in (try? plans.get()) ?? [] {
            // State layouts depend on neither parallelism nor memory.
            let stream = try? CompiledStream(
                plan,
                parallelism: 1,
                memoryBytes: 0,
                outOfOrdernessBound: 0,
                limits: limits
            )
            let sources = plan.definition.sources.map { source in
                let texts = source.call.settings(overwriting: false).texts
                return (source.name.isEmpty ? source.call.name : source.name, texts.joined(separator: ", "))
            }
            outlines[plan.definition.name] = stream.map {
                StreamOutline(
                    signatures: $0.signatures.withoutGenerations,
                    sources: Dictionary(sources) { $0 + $1 },
                    fingerprints: plan.fingerprints
                )
            }
        }
        return outlines
    }
}

extension StateSignatures {
    /// The signatures with the first planner generation in place of their own.
    ///
    /// A replacement uses the generation of its checkpoint, even if a new stream would choose another one.
    fileprivate var withoutGenerations: StateSignatures {
        func first(_ shape: String) -> String {
            let prefix: String = "generation "
            return shape.hasPrefix(prefix)
                ? prefix + "1" + shape.dropFirst(prefix.count).drop(while: \.isNumber) : shape
        }
        let aggregates: [String: AggregateShape] = self.aggregates.mapValues { own in
            var shape = AggregateShape(frame: first(own.frame), places: own.places, aggregates: own.aggregates)
            (shape.feedsAggregate, shape.filtered) = (own.feedsAggregate, own.filtered)
            shape.followsWindow = own.followsWindow
            return shape
        }
        return StateSignatures(self.shapes.mapValues(first), aggregates: aggregates)
    }
}
