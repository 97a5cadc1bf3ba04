import CoreTypes

extension Lowering {
    private static let flowStepUsages = [
        "group-by": "(group-by KEY (aggregate :name (count)))",
        "sort": "(sort KEY…), where a key is :field, a function or (descending KEY)",
        "top": "(top 3 :by (descending :field) [:per KEY])",
        "limit": "(limit 10)",
        "distinct": "(distinct) or (distinct KEY)",
        "columns": "(columns :id 'bigint :name 'text)",
        "python": "(python \"file.py:function\" :on [:field] :as :result)",
    ]

    private mutating func refuseFlow<Result>(_ message: String, write usage: String, at range: SourceRange) -> Result? {
        self.diagnostics.error("malformed-form", message, help: "write \(usage)", at: range)
        return nil
    }

    // MARK: Inputs

    /// Lowers the input of a flow, or returns nil after an error.
    mutating func lowerHead(_ node: SyntaxNode, _ draft: inout DataflowDraft) -> DataflowForm.Head? {
        guard let head = node.headSymbol, let items = node.elements else {
            return self.flowName(node, &draft).map { .name($0) }
        }
        if let kind = DataflowForm.JoinKind(rawValue: head) { return self.lowerFlowJoin(kind, node, &draft) }
        switch head {
        case "union" where items.count > 1:
            let names = items.dropFirst().compactMap { self.flowName($0, &draft) }
            return names.count == items.count - 1 ? .union(names) : nil
        case "sql" where items.count == 2: return self.lowerQuery(items[1], at: node.range, &draft)
        default:
            let words = ["union", "sql"] + DataflowForm.JoinKind.allCases.map(\.rawValue)
            self.diagnostics.error(
                "malformed-form",
                "a flow cannot start with this (\(head) …)",
                help: (NearestName.find(head, among: words).map { "did you mean \($0)? " } ?? "")
                    + "a flow starts with the name of a source or flow, (union NAME…), (sql \"SELECT …\") or a join "
                    + "such as (left-join (NAME KEY) (NAME KEY))",
                at: node.range
            )
            return nil
        }
    }

    private mutating func lowerQuery(
        _ node: SyntaxNode,
        at range: SourceRange,
        _ draft: inout DataflowDraft
    ) -> DataflowForm.Head {
        let value = self.lower(node)
        // The query is not parsed until the job is planned, so assume that it reads any table whose name may appear in
        // its text.
        let isPart: (Character) -> Bool = { $0.isLetter || $0.isNumber }
        let words = value.constant?.optionText.map { Set($0.lowercased().split { !isPart($0) }) }
        var tables: [String] = []
        for (index, name) in draft.names.enumerated() where name.isTable {
            guard words?.isSuperset(of: name.text.lowercased().split { !isPart($0) }) ?? true else { continue }
            draft.names[index].isUsed = true
            tables.append(name.text)
        }
        let option = JobForm.Option(name: DataflowForm.queryOption, value: value)
        return .sql(tables: tables, draft.addPart([option], at: range))
    }

    private mutating func lowerFlowJoin(
        _ kind: DataflowForm.JoinKind,
        _ node: SyntaxNode,
        _ draft: inout DataflowDraft
    ) -> DataflowForm.Head? {
        let hasFunction = kind != .semi && kind != .anti
        let usage = "(\(kind.rawValue) (NAME KEY) (NAME KEY)\(hasFunction ? " [(lambda (left right) …)]" : ""))"
        let items = node.elements ?? []
        guard items.count >= 3, case .list(let left) = items[1].kind, case .list(let right) = items[2].kind,
            left.count == 2, right.count == 2
        else { return self.refuseFlow("\(kind.rawValue) needs two sides", write: usage, at: node.range) }
        var options: [JobForm.Option] = []
        let names = [left[0], right[0]].compactMap { self.flowName($0, &draft) }
        let key = self.lowerKey(left[1], of: kind.rawValue, named: ProcessorForm.keyOption, &options)
        let other = self.lowerKey(right[1], of: kind.rawValue, named: { ProcessorForm.rightKeyOption(0, $0) }, &options)
        guard key == other else {
            let message = "the two sides of a join need keys of the same shape"
            let advice = "a single key on both sides, or the same number of keys in brackets"
            return self.refuseFlow(message, write: advice, at: right[1].range)
        }
        var rest = items[3...]
        if rest.count % 2 == 1, let function = rest.last, function.keywordName == nil {
            guard hasFunction else {
                let message = "\(kind.rawValue) keeps the left records unchanged, so it takes no function"
                return self.refuseFlow(message, write: usage, at: function.range)
            }
            rest.removeLast()
            let value = self.lowerJobFunction(function)
            self.checkJobFunction(kind.rawValue, value, .joined)
            options.append(JobForm.Option(name: DataflowForm.functionOption, value: value))
        }
        for option in self.optionPairs(rest, of: kind.rawValue) {
            guard ["from", "to"].contains(option.name) else {
                self.reportUnknownOption(option, of: kind.rawValue, help: "write \(usage)")
                continue
            }
            options.append(JobForm.Option(name: option.name, value: self.lower(option.value)))
        }
        guard names.count == 2 else { return nil }
        return .join(kind, left: names[0], right: names[1], key: key, draft.addPart(options, at: node.range))
    }

    private mutating func lowerKey(
        _ node: SyntaxNode,
        of form: String,
        named optionName: (Int) -> String = ProcessorForm.keyOption,
        _ options: inout [JobForm.Option]
    ) -> DataflowForm.Key {
        let keys = self.lowerKeys(node, of: form, named: optionName, &options)
        return DataflowForm.Key(count: keys.names.count, isList: keys.isList)
    }

    // MARK: Steps

    mutating func lowerFlowSteps(_ nodes: ArraySlice<SyntaxNode>, _ draft: inout DataflowDraft) -> [DataflowForm.Step] {
        guard nodes.count <= ProcessorForm.stepLimit else {
            let message = "a flow can have at most \(ProcessorForm.stepLimit) steps"
            let range = nodes[nodes.startIndex + ProcessorForm.stepLimit].range
            self.diagnostics.error("form-limit", message, help: "continue in another flow", at: range)
            return []
        }
        let shared =
            ProcessorForm.Step.allCases.map(\.rawValue) + ["window"]
            + ProcessorForm.Stage.Kind.allCases.filter { $0 != .join }.map(\.rawValue)
        var steps: [DataflowForm.Step?] = []
        var pending: [SyntaxNode] = []
        for node in nodes {
            let head = node.headSymbol ?? ""
            if shared.contains(head) { pending.append(node) }
            guard head == "window" || !shared.contains(head) else { continue }
            steps.append(self.lowerSegment(pending, &draft))
            pending = []
            if let usage = Self.flowStepUsages[head] {
                steps.append(self.lowerTableStep(node, usage: usage, &draft))
            } else if head != "window" {
                self.reportUnknownStep(node, among: shared + Self.flowStepUsages.keys.sorted())
            }
        }
        steps.append(self.lowerSegment(pending, &draft))
        return steps.compactMap { $0 }
    }

    private mutating func reportUnknownStep(_ node: SyntaxNode, among words: [String]) {
        let head = node.headSymbol ?? node.description
        let isInput = DataflowForm.JoinKind(rawValue: head) != nil || head == "union" || head == "sql"
        let nearest = NearestName.find(head, among: words).map { "did you mean \($0)? " } ?? ""
        self.diagnostics.error(
            "malformed-form",
            isInput ? "\(head) is the input of a flow, not a step" : "a flow has no step \(head)",
            help: isInput
                ? "start another flow with it: (flow NAME (\(head) …) STEP…)"
                : nearest + "the steps are \(words.joined(separator: " "))",
            at: node.range
        )
    }

    /// Lowers a sequence of stream processor clauses, of which only the last may be a window.
    private mutating func lowerSegment(_ nodes: [SyntaxNode], _ draft: inout DataflowDraft) -> DataflowForm.Step? {
        guard let first = nodes.first, let last = nodes.last else { return nil }
        var clauses = nodes
        var options: [JobForm.Option] = []
        if last.headSymbol == "window", let items = last.elements, items.count > 3 {
            let parts = ProcessorParts(items[2...])
            options = self.lowerPartOptions(parts.options[...], of: "window", among: DataflowForm.windowOptionNames)
            clauses[nodes.count - 1] = SyntaxNode(.list(items[..<2] + parts.clauses), range: last.range)
        }
        guard let form = self.lowerClauses(clauses, of: nodes, &options) else { return nil }
        return .records(form, draft.addPart(options, at: SourceRange(start: first.range.start, end: last.range.end)))
    }

    /// Lowers a step that exists only in dataflows, and not in stream processors.
    private mutating func lowerTableStep(
        _ node: SyntaxNode,
        usage: String,
        _ draft: inout DataflowDraft
    ) -> DataflowForm.Step? {
        let items = node.elements ?? []
        let head = node.headSymbol ?? ""
        var options: [JobForm.Option] = []
        switch (head, items.count - 1) {
        case ("group-by", 2) where items[2].headSymbol == "aggregate":
            let form = self.lowerGrouping(items, after: ([], []), reserved: [], &options)
            return form.map { .group($0, draft.addPart(options, at: node.range)) }
        case ("sort", 1...):
            let keys = items.count == 3 && items[1].keywordName == "by" ? items[2...] : items[1...]
            let order = self.lowerOrder(Array(keys), of: head, &options)
            return .sort(descending: order, draft.addPart(options, at: node.range))
        case ("top", 3...) where items[1].keywordName == nil:
            self.lowerCount(items[1], of: head, &options)
            let written = self.optionPairs(items[2...], of: head)
            for option in written where !["by", "per"].contains(option.name) {
                self.reportUnknownOption(option, of: head, help: "write \(usage)")
            }
            guard let by = written.first(where: { $0.name == "by" }) else { break }
            let order = self.lowerOrder([by.value], of: head, &options)
            let key = written.first { $0.name == "per" }.map { self.lowerKey($0.value, of: ":per", &options) }
            return .top(descending: order, per: key, draft.addPart(options, at: node.range))
        case ("limit", 1):
            self.lowerCount(items[1], of: head, &options)
            return .limit(draft.addPart(options, at: node.range))
        case ("distinct", 0...1):
            let key = items.dropFirst().first.map { self.lowerKey($0, of: head, &options) }
            return .distinct(key, draft.addPart(options, at: node.range))
        case ("columns", 2...):
            let written = self.optionPairs(items[1...], of: head)
            for (index, column) in written.enumerated() {
                options.append(JobForm.Option(name: DataflowForm.typeOption(index), value: self.lower(column.value)))
            }
            return .columns(written.map(\.name), draft.addPart(options, at: node.range))
        case ("python", 1...) where items[1].keywordName == nil: return self.lowerPython(items, at: node.range, &draft)
        default: break
        }
        guard !self.diagnostics.hasError(in: node.range) else { return nil }
        return self.refuseFlow("\(head) has missing or unexpected arguments", write: usage, at: node.range)
    }

    private mutating func lowerPython(
        _ items: [SyntaxNode],
        at range: SourceRange,
        _ draft: inout DataflowDraft
    ) -> DataflowForm.Step {
        var options = [JobForm.Option(name: DataflowForm.targetOption, value: self.lower(items[1]))]
        var arguments: DataflowForm.Key?
        for option in self.optionPairs(items[2...], of: "python") {
            if option.name == "on" {
                arguments = self.lowerKey(option.value, of: ":on", &options)
            } else if DataflowForm.pythonOptionNames.contains(option.name) {
                options.append(JobForm.Option(name: option.name, value: self.lower(option.value)))
            } else {
                self.reportUnknownOption(
                    option,
                    of: "python",
                    among: ["on"] + DataflowForm.pythonOptionNames.dropLast(),
                    help: nil
                )
            }
        }
        return .python(arguments, draft.addPart(options, at: range))
    }

    private mutating func lowerCount(_ node: SyntaxNode, of form: String, _ options: inout [JobForm.Option]) {
        let value = self.lower(node)
        options.append(JobForm.Option(name: DataflowForm.countOption, value: value))
        guard let constant = value.constant, !self.diagnostics.hasError(in: value.range) else { return }
        if case .integer(0...) = constant { return }
        let message = "\(form) needs a number of records, found \(constant.foundText)"
        self.diagnostics.error("option-value", message, help: "use a non-negative integer", at: value.range)
    }

    /// Lowers sort keys, and returns a flag for each that indicates descending order.
    private mutating func lowerOrder(
        _ nodes: [SyntaxNode],
        of form: String,
        _ options: inout [JobForm.Option]
    ) -> [Bool] {
        var keys = nodes
        if nodes.count == 1, case .vector(let elements) = nodes[0].kind, !elements.isEmpty { keys = elements }
        if keys.count > ProcessorForm.keyLimit {
            let message = "\(form) can have at most \(ProcessorForm.keyLimit) keys"
            self.diagnostics.error("form-limit", message, help: "use a function that returns a list", at: keys[0].range)
        }
        return keys.enumerated().map { index, key in
            let items = key.elements ?? []
            let hasDirection = items.count == 2 && ["ascending", "descending"].contains(key.headSymbol)
            let value = self.lowerJobFunction(hasDirection ? items[1] : key)
            self.checkJobFunction(form, value, .field)
            options.append(JobForm.Option(name: DataflowForm.orderOption(index), value: value))
            return hasDirection && key.headSymbol == "descending"
        }
    }
}
