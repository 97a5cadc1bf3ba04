import FluentSyntax

extension JobOptionReader {
    /// Reads a keyed stage of a processor.
    ///
    /// Returns nil after an error.
    mutating func stage(_ stage: ProcessorForm.Stage, at index: Int) -> StreamProcessing.Stage? {
        let problemCount = self.problems.count
        let keyOptions = (0..<stage.keyCount).map { ProcessorForm.stageOption(index, "key \($0)") }
        let keys = keyOptions.compactMap { self.recordFunction($0, label: stage.kind.rawValue) }
        let operation = self.operation(of: stage, at: index)
        let sides = self.joinSides(stage, at: index)
        let name = self.stageName(of: stage, at: index, keyOptions)
        let nilKeys = self.nilKeyPolicy(of: stage, at: index)
        guard self.problems.count == problemCount, let operation else { return nil }
        return StreamProcessing.Stage(
            operation: operation,
            stepCount: stage.stepCount,
            group: RecordGroup(keys: zip(self.keyNames(keyOptions), keys).map { ($0, $1) }, isList: stage.hasKeyList),
            sides: sides,
            operatorID: name,
            range: stage.range,
            nilKeys: nilKeys
        )
    }

    private mutating func nilKeyPolicy(of stage: ProcessorForm.Stage, at index: Int) -> NilKeyPolicy {
        guard stage.kind == .deduplicate || stage.kind == .join else { return stage.kind == .pattern ? .drop : .match }
        let option = ProcessorForm.stageOption(index, "nil-key")
        let standard: NilKeyPolicy = stage.kind == .join ? .drop : .pass
        guard let value = self.values[option], value != .nil else { return standard }
        let policies: [String: NilKeyPolicy] = ["match": .match, "pass": .pass, "drop": .drop]
        if let policy = value.optionText.flatMap({ policies[$0] }) { return policy }
        let message = ":nil-key must be 'pass, 'drop or 'match, not \(value.sourceText)"
        self.report("option-value", message, help: "write :nil-key 'pass", option: option)
        return standard
    }

    private mutating func operation(of stage: ProcessorForm.Stage, at index: Int) -> StreamStage.Operation? {
        switch stage.kind {
        case .keyBy: return .pass
        case .deduplicate:
            let within = self.span(ProcessorForm.stageOption(index, "within"), named: ":within", atLeast: 1)
            return within.map { .deduplicate(within: $0) }
        case .join: return self.join(stage, at: index).map { .join($0) }
        case .pattern: return self.pattern(stage, at: index).map { .pattern($0) }
        case .process:
            let isOrdered: Bool = self.isOrdered(at: index)
            let timeToLive = self.span(ProcessorForm.stageOption(index, "ttl"), named: ":ttl", atLeast: 1)
            let onEvent = self.stateful("on-event", at: index)
            let onTimer = stage.hasTimer ? self.stateful("on-timer", at: index) : nil
            return onEvent.map {
                .process(ProcessFunctions(onEvent: $0, onTimer: onTimer, timeToLive: timeToLive, isOrdered: isOrdered))
            }
        }
    }

    private mutating func isOrdered(at index: Int) -> Bool {
        let option: String = ProcessorForm.stageOption(index, "order")
        guard let value = self.values[option], value != .nil else { return false }
        if value.optionText != "time" {
            let help: String = "write :order 'time, or omit the option to process records as they arrive"
            self.report("option-value", ":order cannot be \(value.sourceText)", help: help, option: option)
        }
        return true
    }

    private mutating func stateful(_ name: String, at index: Int) -> Closure? {
        let option = ProcessorForm.stageOption(index, name)
        let counts = name == "on-event" ? 1...1 : 1...2
        switch self.values[option] {
        case .some(.function(let closure)) where counts.contains(closure.lambda.parameters.count): return closure
        case .some(.builtin(let builtin)):
            let place = self.place(of: option)
            if let closure = Closure(calling: builtin, parameterCounts: 1...1, range: place) { return closure }
        default: break
        }
        let parameter = name == "on-event" ? "event" : "time"
        self.report(
            "option-type",
            "\(name) needs a function of one parameter",
            help: "write (lambda (\(parameter)) …)",
            option: option
        )
        return nil
    }

    /// Returns the name of a stage in checkpoints, which is stable when other clauses are added or removed.
    private mutating func stageName(
        of stage: ProcessorForm.Stage,
        at index: Int,
        _ keyOptions: [String]
    ) -> String? {
        guard stage.kind != .keyBy else { return nil }
        let option = ProcessorForm.stageOption(index, "name")
        let others = (self.form.processor?.stages ?? []).enumerated().prefix(index)
        if let value = self.values[option], value != .nil {
            guard let name = value.optionText, !name.isEmpty, name != "window" else {
                self.report(
                    "option-value",
                    "a stage's :name must be a non-empty string other than \"window\"",
                    help: "write :name \"last-seen\"",
                    option: option
                )
                return nil
            }
            let isTaken = others.contains { self.values[ProcessorForm.stageOption($0.offset, "name")] == value }
            if isTaken {
                let message = "two stages are named \(name)"
                self.report("duplicate-name", message, help: "choose another name", option: option)
            }
            return name
        }
        // A processor has at most one join, so its name is unique.
        if let join = stage.join { return Self.standardName(.join, [join.left, join.right]) }
        let name = Self.standardName(stage.kind, self.keyNames(keyOptions))
        let earlier = others.filter { other in
            let options = (0..<other.element.keyCount).map { ProcessorForm.stageOption(other.offset, "key \($0)") }
            return Self.standardName(other.element.kind, self.keyNames(options)) == name
        }
        return earlier.isEmpty ? name : "\(name)/\(earlier.count + 1)"
    }

    private static func standardName(_ kind: ProcessorForm.Stage.Kind, _ keys: [String]) -> String {
        "\(kind.rawValue)(\(keys.joined(separator: " ")))"
    }
}
