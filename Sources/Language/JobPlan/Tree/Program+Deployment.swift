package import FluentSyntax

extension Program {
    /// Whether the program defines actors or services.
    ///
    /// A cluster publishes them under a name that only one job may hold at a time.
    package var definesActors: Bool { self.calls { $0 != .invariant && $0.effects.contains(.defines) } }

    /// Whether the program has a service, a consumer or a health check.
    package var definesTasks: Bool { self.calls { $0.handler == .services && $0.effects.contains(.defines) } }

    /// Whether the program needs a facility that only nodes provide, such as actors or the transactional store.
    package var usesNodeServices: Bool {
        self.keepsData
            || self.calls { builtin in
                switch builtin.handler {
                case .pure, .machine, .mapLookup, .output, .environment, .operator, .jobs: false
                default: true
                }
            }
    }

    /// The names of the streams that the program defines.
    package var streamNames: [String] {
        self.forms.compactMap { form in
            if case .defineJob(let job) = form.kind, job.isStream { job.name } else { nil }
        }
    }

    private func calls(_ isWanted: (Builtin) -> Bool) -> Bool {
        self.forms.contains { form in
            form.containsAny { expression in
                switch expression.kind {
                case .builtin(let builtin, _), .constant(.builtin(let builtin)): isWanted(builtin)
                default: false
                }
            }
        }
    }
}
