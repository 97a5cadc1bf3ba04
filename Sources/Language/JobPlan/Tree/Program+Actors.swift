package import FluentSyntax

extension Program {
    package var joinsCluster: Bool { self.forms.contains { $0.containsAny { $0.builtin == .clusterJoin } } }

    package var definesServices: Bool { self.forms.contains { $0.containsAny { $0.builtin == .defineService } } }

    package var definesRaftNode: Bool { self.forms.contains { $0.containsAny { $0.builtin == .raftNode } } }

    /// For each form whether the actors above it must run by then.
    ///
    /// They begin as late as they can: with all that is defined until then, and in the cluster that was joined.
    package var needActors: [Bool] {
        // Whether something that was defined above can reach actors when it is called.
        var hasReachingFunction = false
        return self.forms.map { form in
            guard case .define(_, let value) = form.kind else { return form.builtin != .clusterJoin }
            guard value.builtin?.effects.contains(.defines) != true else { return false }
            let reaches = value.containsAny { $0.builtin?.effects.contains(.startsActors) == true }
            defer { hasReachingFunction = hasReachingFunction || reaches }
            let usesGlobals = value.containsAny { if case .global = $0.kind { true } else { false } }
            return !form.onlyDefines && (reaches || (hasReachingFunction && usesGlobals))
        }
    }

    /// The globals that it does anything with but to call them: functions among them may get into messages.
    package var passedGlobalNames: Set<String> {
        var names: Set<String> = []
        for form in self.forms { form.addPassedGlobals(to: &names) }
        return names
    }
}

extension Expression {
    fileprivate func addPassedGlobals(to names: inout Set<String>) {
        if case .global(let name) = self.kind { names.insert(name) }
        guard case .call(let function, let arguments) = self.kind, case .global = function.kind else {
            return self.forEachChild { $0.addPassedGlobals(to: &names) }
        }
        for argument in arguments { argument.addPassedGlobals(to: &names) }
    }

    /// The one that it calls or names.
    fileprivate var builtin: Builtin? {
        switch self.kind {
        case .builtin(let builtin, _), .constant(.builtin(let builtin)): builtin
        default: nil
        }
    }
}
