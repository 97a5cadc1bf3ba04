package import FluentSyntax

extension Program {
    /// Whether it submits jobs by itself anywhere, if only under a condition or in a function.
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

    /// Whether it has actors or exact data, which `--state` keeps.
    package var keepsData: Bool { self.usesStore(includingServices: true) }

    /// Whether it has actors or data of its own; services alone keep only their code in the store.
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

    /// Whether it names data that may be eventually consistent.
    package var mayUseEventual: Bool { self.forms.contains { $0.containsAny { $0.mayBeEventual } } }

    /// Says, at the first job, that none of several jobs will run, since none is ever submitted; nil if that isn't so.
    ///
    /// One job alone is submitted by itself.
    package func submissionProblem(_ severity: Diagnostic.Severity) -> Diagnostic? {
        let jobs = self.forms.compactMap { form -> (name: String, range: SourceRange)? in
            if case .defineJob(let job) = form.kind { (job.name, form.range) } else { nil }
        }
        guard jobs.count > 1, let first = jobs.first, !self.submitsJobs else { return nil }
        return Diagnostic(
            severity,
            "no-submission",
            "the program defines \(jobs.count) jobs and submits none, so that none runs",
            help: "add (submit-job \(first.name)) for each that is to run: only a job that is alone runs by itself",
            at: first.range
        )
    }
}
