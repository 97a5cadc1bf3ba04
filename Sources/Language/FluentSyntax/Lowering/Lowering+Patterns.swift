extension Lowering {
    static let patternUsage: String = "(pattern KEY :within \"5 min\" (step :name F [:times N]) [(without F)] …)"

    /// Lowers the options and clauses of a pattern, and returns the names of the clauses or nil after an error.
    mutating func lowerPattern(
        _ parts: ProcessorParts,
        at stage: Int,
        _ range: SourceRange,
        _ options: inout [JobForm.Option]
    ) -> [String?]? {
        guard self.lowerStageOptions(parts.options, of: .pattern, at: stage, &options).contains("within") else {
            return self.refusePattern("pattern needs :within, the longest time that a match may take", at: range)
        }
        guard parts.clauses.first?.headSymbol == "step" else {
            return self.refusePattern("a pattern must start with a step", at: parts.clauses.first?.range ?? range)
        }
        guard parts.clauses.count <= ProcessorForm.patternClauseLimit else {
            let limit: Int = ProcessorForm.patternClauseLimit
            return self.refusePattern("a pattern can have at most \(limit) clauses", at: range)
        }
        var names: [String?] = []
        for (number, clause) in parts.clauses.enumerated() {
            let items: [SyntaxNode] = clause.elements ?? []
            let name: String? = clause.headSymbol == "step" ? items.dropFirst().first?.keywordName : nil
            let hasTimes: Bool = items.count == 5 && items[3].keywordName == "times"
            guard name == nil ? clause.headSymbol == "without" && items.count == 2 : items.count == 3 || hasTimes else {
                let message = "a clause of a pattern is (step :name F), with an optional :times, or (without F)"
                return self.refusePattern(message, at: clause.range)
            }
            if let name, names.contains(name) {
                return self.refusePattern("two steps are named :\(name)", at: clause.range)
            }
            let condition: Expression = self.lowerJobFunction(items[name == nil ? 1 : 2])
            self.checkJobFunction("a condition", condition, .condition)
            options.append(
                JobForm.Option(name: ProcessorForm.patternOption(stage, number, "function"), value: condition)
            )
            if hasTimes {
                let times: Expression = self.lower(items[4])
                options.append(JobForm.Option(name: ProcessorForm.patternOption(stage, number, "times"), value: times))
            }
            names.append(name)
        }
        return names
    }

    private mutating func refusePattern(_ message: String, at range: SourceRange) -> [String?]? {
        self.diagnostics.error("malformed-form", message, help: "write \(Self.patternUsage)", at: range)
        return nil
    }
}

extension Lowering.FunctionShape {
    fileprivate static let condition = Self(
        counts: 1...2,
        usage: "(lambda (record) …) or (lambda (record found) …)",
        allowsField: true
    )
}
