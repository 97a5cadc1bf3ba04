internal import ConnectorKit
internal import FluentSyntax
internal import JobExecution
package import JobManagement
internal import JobPlan
package import JobsCore
package import ProgramRuntime
internal import QueryExecution
internal import StreamingSQL

extension RuntimeConfiguration {
    func content(of program: JobSubmission) -> SlotQueue.Content {
        if self.definesStream(program) { return .streams }
        if program.isSQL { return .batchJobs }
        let source = SourceFile(name: program.name, bytes: program.source)
        let forms = Frontend.check(source, connectors: self.checking).program?.forms ?? []
        return forms.contains { form in if case .defineJob = form.kind { true } else { false } } ? .batchJobs : .forms
    }

    /// Returns whether the program defines any streams.
    ///
    /// The cluster stores the state of such programs.
    package func definesStream(_ program: JobSubmission) -> Bool {
        guard !program.isSQL else { return program.isStreamingSQL }
        let source = SourceFile(name: program.name, bytes: program.source)
        guard let checked = Frontend.check(source, connectors: self.checking).program else { return false }
        return checked.definesStream(for: program)
    }

    /// Checks a program, and evaluates its definitions for as long as `isWanted` returns true.
    ///
    /// The running time depends on the program, so do not call this on a latency-sensitive thread.
    package func review(
        _ submission: JobSubmission,
        isWanted: @escaping @Sendable () -> Bool
    ) -> ProgramReview {
        guard !submission.isSQL else { return self.review(queries: submission, isWanted: isWanted) }
        var review = ProgramReview()
        let source = SourceFile(name: submission.name, bytes: submission.source)
        let checked = Frontend.check(source, connectors: self.checking)
        guard let program = checked.program else {
            review.problem = checked.diagnostics.map { DiagnosticRenderer(source: source).text($0) }
                .joined(separator: "\n")
            return review
        }
        // The step that stands for a view does not have the fields of its changes.
        let fields: [Diagnostic] = ProgramViews(of: source, feeds: nil).isEmpty ? program.mistakenFields() : []
        let mistakes = checked.diagnostics + program.mistakes + fields
        let texts = mistakes.filter { $0.severity == .error }.map { DiagnosticRenderer(source: source).text($0) }
        if !texts.isEmpty { review.mistakes = texts.joined(separator: "\n") }
        review.definesStream = program.definesStream(for: submission)
        review.keepsData = program.keepsData
        review.definesTasks = program.definesTasks
        review.definesActors = program.definesActors && !program.forms.contains { $0.definesJob(submission.job) }
        review.usesNodeServices = program.usesNodeServices
        let definitions = self.definitions(of: submission, program, isWanted: isWanted)
        let files = Self.files(of: definitions)
        (review.inputs, review.outputs) = (files.inputs, files.outputs)
        for case .stream(let stream, _) in definitions {
            let calls: StreamCalls = stream.calls(among: self.connectors(submission.runParameters))
            review.streams[stream.name] = calls.identity(parameters: submission.runParameters)
        }
        for case .stream(_, let queries?) in definitions { review.warnings += queries.warnings.map(\.remark) }
        return review
    }

    /// Checks the statements of a SQL job against the files that this node can access.
    func findings(of submission: JobSubmission, isWanted: @escaping @Sendable () -> Bool) -> QueryFindings {
        var options = QueryOptions()
        (options.parameters, options.streams) = (submission.runParameters, QueryStreams())
        let session = QuerySession(
            options: options,
            // Checking a statement does not access any maps.
            connectors: MapTables(self.connectors(options.parameters), nodeDirectory: nil),
            observer: ProgramReport()
        )
        let source = SourceFile(name: submission.name, bytes: submission.source)
        return session.check(source, cancellation: QueryCancellation(unless: isWanted))
    }

    private func review(queries submission: JobSubmission, isWanted: @escaping @Sendable () -> Bool) -> ProgramReview {
        let found = self.findings(of: submission, isWanted: isWanted)
        var review = ProgramReview()
        // A file that cannot be opened now may exist when the job starts.
        if let failure = found.failure, failure.isRefusal { review.problem = failure.text }
        review.inputs = found.inputs.flatMap(\.parts)
        review.outputs = found.outputs.flatMap(\.patterns)
        for stream in found.streams {
            review.streams[stream.name] = stream.calls.identity(parameters: submission.runParameters)
        }
        review.warnings = found.streamWarnings.map(\.remark)
        review.definesStream =
            submission.isStreamingSQL || !found.streams.isEmpty || found.mayHaveUncheckedStream || found.readsViews
        return review
    }

    /// Returns the files that a program reads and writes.
    ///
    /// If `isWanted` returns false, only the definitions evaluated so far are included.
    func files(
        of submission: JobSubmission,
        isWanted: @escaping @Sendable () -> Bool = { true }
    ) -> ProgramFiles {
        let source = SourceFile(name: submission.name, bytes: submission.source)
        if submission.isStreamingSQL {
            let found = self.findings(of: submission, isWanted: isWanted)
            var files = ProgramFiles(inputs: found.inputs.flatMap(\.parts), outputs: [])
            files.canShareProcess = submission.isView && found.canShareProcess
            guard !submission.isView else { return files }
            files.streamOutputs = Self.directories(among: found.streamOutputs.flatMap(\.patterns))
            files.isIncomplete = found.failure != nil && files.streamOutputs.isEmpty && !files.inputs.isEmpty
            return files
        }
        // For a SQL batch job, input files are located separately for each statement.
        guard !submission.isSQL, let program = Frontend.check(source, connectors: self.checking).program else {
            return ProgramFiles(inputs: [], outputs: [])
        }
        return Self.files(of: self.definitions(of: submission, program, isWanted: isWanted))
    }

    private func definitions(
        of submission: JobSubmission,
        _ program: Program,
        isWanted: @escaping @Sendable () -> Bool
    ) -> [ProgramDefinition] {
        let parameters = submission.runParameters
        if let only = SubmittedJob(submission.job, optionValues: submission.optionValues) {
            return (try? only.definition(in: program, parameters: parameters)).map { [$0] } ?? []
        }
        var options = RunOptions()
        (options.parameters, options.isWanted) = (parameters, isWanted)
        let connectors = self.connectors(parameters)
        return LocalProgram(program, connectors: connectors, options: options, observer: ProgramReport())
            .evaluatedDefinitions()
    }

    private static func files(of definitions: [ProgramDefinition]) -> ProgramFiles {
        let outputs = definitions.flatMap(\.outputDirectories)
        let inputs = definitions.flatMap(\.inputs).flatMap { call in
            FilePatterns(call.settings(overwriting: false))?.without(directories: outputs)?.parts ?? []
        }
        var files = ProgramFiles(inputs: inputs, outputs: outputs)
        files.streamOutputs = Self.directories(among: definitions.flatMap(\.streamDirectories))
        return files
    }

    private static func directories(among paths: [String]) -> [String] {
        FilePatterns(patterns: paths.filter { $0 != "-" && $0 != "/dev/stdout" }, isRecursive: nil).parts.flatMap(
            \.patterns
        )
    }
}

extension JobSubmission {
    /// A copy of the submission that is safe to display, with secrets in SQL options masked.
    package var withoutSecretsInSource: JobSubmission {
        var shown = self
        if self.isSQL { shown.source = QueryText(SourceFile(name: self.name, bytes: self.source)).displayed.bytes }
        return shown
    }
}

extension Program {
    /// Returns whether the submitted program, or the single job selected from it, defines a stream.
    func definesStream(for submission: JobSubmission) -> Bool {
        self.forms.contains { form in
            guard case .defineJob(let job) = form.kind, job.isStream else { return false }
            return submission.job.isEmpty || job.name == submission.job
        }
    }
}

extension Expression {
    fileprivate func definesJob(_ name: String) -> Bool {
        if case .defineJob(let job) = self.kind { job.name == name } else { false }
    }
}

extension Diagnostic {
    fileprivate var remark: String { self.help.isEmpty ? self.message : "\(self.message); \(self.help)" }
}
