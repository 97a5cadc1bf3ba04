package import FluentSyntax

extension Program {
    /// Whether the program uses `submit-job` anywhere, even conditionally or inside a function.
    package var submitsJobs: Bool {
        self.forms.contains { form in
            form.containsAny { expression in
                switch expression.kind {
                case .builtin(.submitJob, _), .constant(.builtin(.submitJob)): true
                default: false
                }
            }
        }
    }

    /// Whether the program uses actors or the transactional store, and therefore has data that `--state` persists.
    package var keepsData: Bool { self.usesStore(includingServices: true) }

    /// Whether the program stores actor state or data.
    ///
    /// A program that only defines services stores nothing but its code.
    package var hasStoredValues: Bool { self.usesStore(includingServices: false) }

    private func usesStore(includingServices: Bool) -> Bool {
        self.forms.contains { form in
            form.containsAny { expression in
                switch expression.kind {
                case .builtin(let builtin, _):
                    builtin.effects.contains(.persists) && (includingServices || builtin.handler != .services)
                case .connector(let name, _, _): DataForm(rawValue: name) != nil
                case .constant(.connector(let call)): DataForm(rawValue: call.name) != nil
                default: false
                }
            }
        }
    }

    /// Whether the program refers to data that may be eventually consistent.
    package var mayUseEventual: Bool { self.forms.contains { $0.containsAny { $0.mayBeEventual } } }

    /// Returns a diagnostic if the program defines several jobs but submits none, and otherwise nil.
    ///
    /// The diagnostic points to the first job. If a program has only one job, it is submitted automatically.
    package func submissionProblem(_ severity: Diagnostic.Severity) -> Diagnostic? {
        let jobs = self.forms.compactMap { form -> (name: String, range: SourceRange)? in
            if case .defineJob(let job) = form.kind { (job.name, form.range) } else { nil }
        }
        for form in self.forms {
            guard case .defineJob(let job) = form.kind, job.parameters != nil, !self.submitsJobs else { continue }
            let message: String = "the job \(job.name) has parameters, so it runs only if the program submits it"
            let help: String = "add (submit-job (\(job.name) argument…))"
            return Diagnostic(severity, "no-submission", message, help: help, at: form.range)
        }
        guard jobs.count > 1, let first = jobs.first, !self.submitsJobs else { return nil }
        return Diagnostic(
            severity,
            "no-submission",
            "the program defines \(jobs.count) jobs but submits none, so none of them runs",
            help: "add (submit-job \(first.name)) for each job that should run; a job runs automatically only if it is "
                + "the only one",
            at: first.range
        )
    }
}
