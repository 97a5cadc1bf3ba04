internal import QueryExecution
internal import ConnectorKit
internal import Engine
internal import FluentSyntax
internal import JobExecution
internal import JobManagement
internal import JobPlan
package import JobsCore
package import ProgramRuntime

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
    /// A description of each operator's state layout, keyed by stream name and then by operator ID.
    private typealias StateShapes = [String: [String: String]]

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
        let after: StateShapes
        do { after = try self.shapes(of: new, submission, isWanted) } catch { return .incompatible(error.message) }
        let before = (try? self.shapes(of: old, job.program, isWanted)) ?? [:]
        return Self.incompatibility(of: streams, before, after)
    }

    /// Compares the stored state of two jobs, at least one of which is a SQL job.
    private func objection(
        toReplacingQuery job: JobCatalog.Job,
        with submission: JobSubmission,
        _ isWanted: @escaping @Sendable () -> Bool
    ) -> ReplacementObjection? {
        let shapes = { (program: JobSubmission) -> StateShapes in
            guard program.isSQL else {
                return self.checked(program).flatMap { try? self.shapes(of: $0, program, isWanted) } ?? [:]
            }
            return Dictionary(self.findings(of: program, isWanted: isWanted).streams.map { ($0.name, $0.shapes) }) {
                $1
            }
        }
        let (before, after) = (shapes(job.program), shapes(submission))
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
        _ before: StateShapes,
        _ after: StateShapes
    ) -> ReplacementObjection? {
        for name in streams {
            guard let was = before[name], let now = after[name] else { continue }
            if let changes = StateChanges.text(from: was, to: now) {
                return .incompatible("the state of \(name) is incompatible with the new program: \(changes)")
            }
        }
        return nil
    }

    private func checked(_ submission: JobSubmission) -> Program? {
        Frontend.check(SourceFile(name: submission.name, bytes: submission.source), connectors: self.checking).program
    }

    /// Returns the state layouts of a program's streams, omitting streams whose definitions depend on run-time
    /// behaviour.
    private func shapes(
        of program: Program,
        _ submission: JobSubmission,
        _ isWanted: @escaping @Sendable () -> Bool
    ) throws(UnsetParameter) -> StateShapes {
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
        var shapes: StateShapes = [:]
        for case .stream(let plan, _) in (try? plans.get()) ?? [] {
            // State layouts depend on neither parallelism nor memory.
            let stream = try? CompiledStream(
                plan,
                parallelism: 1,
                memoryBytes: 0,
                outOfOrdernessBound: 0,
                limits: limits
            )
            shapes[plan.definition.name] = stream?.operatorShapes
        }
        return shapes
    }
}
