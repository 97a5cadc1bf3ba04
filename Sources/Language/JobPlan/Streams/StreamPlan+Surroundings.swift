import FluentSyntax

extension StreamPlan {
    /// Whether a function of its records asks for anything beside them: tables, side outputs, the message, its source.
    package var usesSurroundings: Bool {
        self.map.whole.closure.uses(\.isAboutRecord, []) || self.time?.whole.uses(\.isAboutRecord, []) ?? false
    }
}

extension JobDefinition {
    /// Whether a function looks up in a table.
    var looksUp: Bool {
        self.map.uses({ $0 == .lookup }, []) || self.reduce?.uses({ $0 == .lookup }, []) ?? false
    }
}

extension Closure {
    /// Whether it calls such a builtin itself, or a function that it knows does; `seen` are functions that are being looked
    /// into.
    func uses(_ isMeant: (Builtin) -> Bool, _ seen: Set<SourceRange>) -> Bool {
        let inner = seen.union([self.lambda.range])
        let isUser = self.lambda.body.containsAny { expression in
            switch expression.kind {
            case .builtin(let builtin, _): isMeant(builtin)
            case .constant(let constant): constant.uses(isMeant, inner)
            default: false
            }
        }
        if isUser { return true }
        return (self.captured + Array(self.globals.values)).contains { $0.uses(isMeant, inner) }
    }
}

extension Constant {
    fileprivate func uses(_ isMeant: (Builtin) -> Bool, _ seen: Set<SourceRange>) -> Bool {
        if case .builtin(let builtin) = self { return isMeant(builtin) }
        return self.closures.contains { !seen.contains($0.lambda.range) && $0.uses(isMeant, seen) }
    }
}
