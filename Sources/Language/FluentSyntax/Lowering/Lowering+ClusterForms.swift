/// The lowering of cluster builtins that take options, and of `define-raft-node`.
extension Lowering {
    /// Lowers a call such as `(cluster:join "name" :seeds ["…"])`.
    ///
    /// The options become a map after the positional arguments.
    mutating func lowerCallWithOptions(
        _ builtin: Builtin,
        _ items: [SyntaxNode],
        range: SourceRange
    ) -> Expression {
        let positionalCount = (builtin.signature.maximumCount ?? 1) - 1
        let given = items.dropFirst()
        // A form in a positional argument slot is treated as an argument, even if it is a keyword.
        let rest = given.dropFirst(positionalCount)
        let isMapGiven = rest.count == 1 && rest.first?.keywordName == nil
        guard given.count >= positionalCount, rest.isEmpty || isMapGiven || rest.first?.keywordName != nil else {
            for item in given { _ = self.lower(item) }
            return self.fail(
                "argument-count",
                "\(builtin.name) takes \(Self.counted(positionalCount)) and options, got \(given.count)",
                help: "write \(builtin.usage)",
                at: range
            )
        }
        let arguments = given.prefix(isMapGiven ? positionalCount + 1 : positionalCount).map { self.lower($0) }
        let written = isMapGiven ? [] : self.optionPairs(rest, of: builtin.name)
        guard !written.isEmpty else { return Expression(.builtin(builtin, arguments: arguments), range: range) }
        let options = self.lowerOptions(written, of: builtin.name, among: builtin.optionNames, range: range)
        return Expression(.builtin(builtin, arguments: arguments + [options]), range: range)
    }

    /// Lowers `(define-raft-node name :election-timeout 150 …)`.
    ///
    /// The node name is also used as the group name.
    mutating func lowerRaftNode(_ items: [SyntaxNode], range: SourceRange) -> Expression {
        guard items.count >= 2, items[1].keywordName == nil else {
            return self.malformed(.raftNode, "define-raft-node needs a name before its options", at: items[0].range)
        }
        guard let name = self.definedName(items[1]) else { return Expression(.constant(.nil), range: range) }
        let form = DefiningForm.raftNode.rawValue
        let written = self.optionPairs(items[2...], of: form)
        let options = self.lowerOptions(written, of: form, among: Builtin.raftNode.optionNames, range: range)
        let text = Expression(.constant(.string(Array(name.utf8))), range: items[1].range)
        return Expression(
            .define(name, Expression(.builtin(.raftNode, arguments: [text, options]), range: range)),
            range: range
        )
    }

    mutating func lowerOptions(
        _ written: [WrittenOption],
        of form: String,
        among names: [String],
        range: SourceRange
    ) -> Expression {
        var entries: [MapEntry] = []
        for option in written {
            let value = self.lower(option.value)
            guard names.contains(option.name) else {
                self.reportUnknownOption(option, of: form, among: names)
                continue
            }
            entries.append(MapEntry(Expression(.constant(.keyword(option.name)), range: option.range), value))
        }
        return Expression(.map(entries), range: range)
    }
}
