extension Lowering {
    /// Lowers `(define-mapreduce name :input … …)` and the other job definitions.
    mutating func lowerJob(
        _ form: DefiningForm,
        _ kind: JobForm.Kind,
        _ items: [SyntaxNode],
        range: SourceRange
    ) -> Expression {
        guard items.count >= 2, items[1].keywordName == nil else {
            return self.malformed(form, "\(form.rawValue) needs a name before its options", at: items[0].range)
        }
        guard let name = self.definedName(items[1]) else { return Expression(.constant(.nil), range: range) }
        let parts =
            kind == .streamProcessor
            ? ProcessorParts(items[2...]) : ProcessorParts(options: Array(items[2...]), clauses: [])
        let written = self.optionPairs(parts.options[...], of: form.rawValue)
        var options: [JobForm.Option] = []
        for option in written {
            guard kind.optionNames.contains(option.name) else {
                self.reportUnknownOption(option, of: kind)
                continue
            }
            let value = self.lowerJobOption(option)
            self.checkJobOption(option, value, of: kind)
            options.append(JobForm.Option(name: option.name, value: value))
        }
        self.reportMissingOptions(written, name: items[1], of: kind)
        let processor = kind == .streamProcessor ? self.lowerClauses(parts.clauses, of: items, &options) : nil
        if kind.isStream, !written.contains(where: { $0.name == "time" }) {
            let use = processor.map { TimeUse($0) { name in options.first { $0.name == name }?.value } }
            for option in options where ["input", "source"].contains(option.name) {
                self.connectorCalls.noteUntimed(option.value, use: use ?? .required)
            }
        }
        return Expression(
            .defineJob(JobForm(kind: kind, name: name, options: options, processor: processor)),
            range: range
        )
    }

    private mutating func reportUnknownOption(_ option: WrittenOption, of kind: JobForm.Kind) {
        _ = self.lower(option.value)
        let nearest = NearestName.find(option.name, among: kind.optionNames)
        let list = kind.optionNames.map { ":" + $0 }.joined(separator: " ")
        self.diagnostics.error(
            "unknown-option",
            "\(kind.rawValue) has no option :\(option.name)",
            help: kind.advice(onUnknown: option.name)
                ?? (nearest.map { "did you mean :\($0)? " } ?? "") + "its options are \(list)",
            at: option.range
        )
    }

    private mutating func reportMissingOptions(_ written: [WrittenOption], name: SyntaxNode, of kind: JobForm.Kind) {
        let missing = kind.requiredOptions.filter { required in
            // Do not report an option as missing if it has already been reported as misspelt.
            !written.contains { option in
                if option.name == required { return true }
                guard !kind.optionNames.contains(option.name) else { return false }
                return NearestName.find(option.name, among: kind.optionNames) == required
            }
        }
        guard !missing.isEmpty else { return }
        let isOne = kind.requiredOptions.count == 1
        self.diagnostics.error(
            "missing-option",
            "\(name.symbol ?? "this job") has no \(Self.listed(missing))",
            help: "\(Self.listed(kind.requiredOptions)) \(isOne ? "is" : "are") required; the other options are "
                + "optional",
            at: name.range
        )
    }

    /// Formats option names as a list, such as `:a, :b and :c`.
    private static func listed(_ options: [String]) -> String {
        let names = options.map { ":" + $0 }
        let others = names.dropLast().joined(separator: ", ")
        return (others.isEmpty ? "" : others + " and ") + (names.last ?? "")
    }

    mutating func lowerJobOption(_ option: WrittenOption) -> Expression {
        switch option.name {
        case "map", "reduce", "time": self.lowerJobFunction(option.value)
        default: self.lowerOption(option.name, option.value)
        }
    }

    /// Lowers a job function.
    ///
    /// Unused parameters cause no warning, because the engine dictates the parameter list.
    mutating func lowerJobFunction(_ value: SyntaxNode) -> Expression {
        guard case .list(let items) = value.kind, let parameters = value.lambdaParameters
        else { return self.lower(value) }
        let function = FunctionText(
            name: "",
            parameters: parameters[...],
            body: items[2...],
            range: value.range,
            warnsWhenUnused: false
        )
        return Expression(.lambda(self.lowerFunction(function)), range: value.range)
    }
}
