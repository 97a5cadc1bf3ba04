package import FluentSyntax

extension Program {
    package var joinsCluster: Bool { self.forms.contains { $0.containsAny { $0.builtin == .clusterJoin } } }

    package var definesServices: Bool { self.forms.contains { $0.containsAny { $0.builtin == .defineService } } }

    package var definesRaftNode: Bool { self.forms.contains { $0.containsAny { $0.builtin == .raftNode } } }

    package func definesActor(_ type: String) -> Bool {
        self.forms.contains { form in
            if case .define(type, let value) = form.kind { value.builtin == .distributedActor } else { false }
        }
    }

    /// For each top-level form, whether the actors defined before it must be running when it is evaluated.
    ///
    /// Actors start as late as possible, so that they see all preceding definitions and run in the cluster that the
    /// program has joined.
    package var needActors: [Bool] {
        // Whether any function defined so far may access actors when it is called.
        var hasReachingFunction = false
        let hasActorSink = self.forms.contains(where: \.mayWriteToActors)
        return self.forms.map { form in
            guard case .define(_, let value) = form.kind else { return form.builtin != .clusterJoin }
            guard value.builtin?.effects.contains(.defines) != true else { return false }
            let reaches = value.containsAny {
                $0.builtin?.effects.contains(.startsActors) == true || hasActorSink && $0.builtin == .submitJob
            }
            defer { hasReachingFunction = hasReachingFunction || reaches }
            let usesGlobals = value.containsAny { if case .global = $0.kind { true } else { false } }
            return !form.onlyDefines && (reaches || (hasReachingFunction && usesGlobals))
        }
    }

    /// The globals that the program passes as values instead of calling them.
    ///
    /// Any such function may be sent in a message.
    package var passedGlobalNames: Set<String> {
        var names: Set<String> = []
        for form in self.forms { form.addPassedGlobals(to: &names) }
        return names
    }
}

extension Expression {
    /// Whether the expression defines a job whose sink may be an actor type.
    fileprivate var mayWriteToActors: Bool {
        guard case .defineJob(let job) = self.kind else { return false }
        return job.options.contains { option in
            guard option.name == "sides" || option.name.contains("sink") || option.name == "output" else {
                return false
            }
            if case .connector = option.value.kind { return false }
            return true
        }
    }

    fileprivate func addPassedGlobals(to names: inout Set<String>) {
        if case .global(let name) = self.kind { names.insert(name) }
        guard case .call(let function, let arguments) = self.kind, case .global = function.kind else {
            return self.forEachChild { $0.addPassedGlobals(to: &names) }
        }
        for argument in arguments { argument.addPassedGlobals(to: &names) }
    }

    /// The builtin that the expression calls or refers to.
    fileprivate var builtin: Builtin? {
        switch self.kind {
        case .builtin(let builtin, _), .constant(.builtin(let builtin)): builtin
        default: nil
        }
    }
}
