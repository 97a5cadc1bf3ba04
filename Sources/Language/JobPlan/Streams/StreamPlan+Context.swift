package import FluentSyntax

extension StreamGraph.Source {
    /// Whether the map or time function needs context beyond the record: lookup tables, side outputs or message
    /// metadata.
    package var usesRecordContext: Bool {
        self.map.whole.closure.uses(\.isAboutRecord, []) || self.time?.whole.uses(\.isAboutRecord, []) ?? false
    }
}

extension JobDefinition {
    /// Whether any function performs a table lookup.
    var looksUp: Bool {
        self.map.uses({ $0 == .lookup }, []) || self.reduce?.uses({ $0 == .lookup }, []) ?? false
    }
}

extension Closure {
    /// Returns whether the closure, or any function that it refers to, uses a builtin that satisfies `matches`.
    ///
    /// `seen` contains the functions being visited.
    func uses(_ matches: (Builtin) -> Bool, _ seen: Set<SourceRange>) -> Bool {
        let inner = seen.union([self.lambda.range])
        let isUser = self.lambda.body.containsAny { expression in
            switch expression.kind {
            case .builtin(let builtin, _): matches(builtin)
            case .constant(let constant): constant.uses(matches, inner)
            default: false
            }
        }
        if isUser { return true }
        return (self.captured + Array(self.globals.values)).contains { $0.uses(matches, inner) }
    }
}

extension Constant {
    fileprivate func uses(_ matches: (Builtin) -> Bool, _ seen: Set<SourceRange>) -> Bool {
        if case .builtin(let builtin) = self { return matches(builtin) }
        return self.closures.contains { !seen.contains($0.lambda.range) && $0.uses(matches, seen) }
    }
}

extension StreamGraph {
    /// Returns whether any function of the stream calls a builtin that satisfies a predicate.
    package func uses(_ predicate: (Builtin) -> Bool) -> Bool {
        var functions: [Closure] = self.edges.map(\.map) + self.sources.compactMap(\.time?.whole)
        for stage in self.stages {
            functions += stage.keyed?.operation.emittingFunctions ?? []
            if case .join(let join) = stage.keyed?.operation { functions.append(join.function) }
            switch stage.window?.reduce {
            case .general(let closure), .aggregates(_, let closure): functions.append(closure)
            case nil: break
            }
        }
        return functions.contains { $0.uses(predicate, []) }
    }
}
