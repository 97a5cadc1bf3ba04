package import FluentSyntax

extension Program {
    /// Whether a cluster journals the program's top-level calls, so that their effects are not repeated after a
    /// restart.
    package var isJournaled: Bool {
        self.keepsData
            || self.forms.contains { form in
                form.containsAny { expression in
                    switch expression.kind {
                    case .builtin(let builtin, _), .constant(.builtin(let builtin)):
                        builtin.handler == .http || builtin == .remoteCall || builtin == .raftPropose
                    default: false
                    }
                }
            }
    }
}
