package import FluentSyntax

extension DataflowDefinition {
    /// Validates the evaluated options of a `define-dataflow`.
    ///
    /// - Parameters:
    ///   - form: The form, which provides the structure and the source ranges.
    ///   - values: The value of each option, keyed by name.
    ///   - range: The source range of the whole form.
    /// - Throws: An error that contains all problems found.
    package init(form: JobForm, values: [String: Constant], range: SourceRange) throws(JobDefinitionError) {
        guard let dataflow = form.dataflow else { preconditionFailure("the form must be a define-dataflow") }
        var reader = JobOptionReader(form: form, values: values, range: range)
        var sources = dataflow.sources.compactMap { source in reader.reading(source.part) { $0.source(source.name) } }
        let flows = dataflow.flows.compactMap { reader.flow($0) }
        var sinks = dataflow.sinks.compactMap { sink in reader.reading(sink.part) { $0.sink(of: sink.name) } }
        let settings = reader.streamSettings(input: nil, output: nil, hasSlide: true)
        reader.checkStreamOptions(in: settings)
        let isEndless = sources.flatMap { StreamSourceCall.parts(of: $0.call) }.contains {
            $0.call.traits.contains(.unbounded)
        }
        if !dataflow.isStream, !isEndless {
            sources = sources.map { source in
                var (call, settings) = (source.call, source.settings)
                (call, settings.format) = reader.batchSource(call, settings.format)
                return Source(name: source.name, call: call, settings: settings, range: source.range)
            }
            sinks = sinks.map { sink in
                let (call, format) = reader.batchSink(sink.call, sink.format)
                return Sink(input: sink.input, call: call, format: format, range: sink.range)
            }
        }
        let definition = DataflowDefinition(
            name: form.name,
            sources: sources,
            flows: flows,
            sinks: sinks,
            settings: settings,
            isStream: dataflow.isStream || isEndless,
            range: range,
            optionValues: values
        )
        self = try reader.accepted(definition)
    }
}

extension JobOptionReader {
    /// Calls `body` with an option reader that presents one part of a dataflow as if it were a stream processor.
    fileprivate mutating func reading<Result>(
        _ part: DataflowForm.Part,
        as processor: ProcessorForm? = nil,
        _ body: (inout JobOptionReader) -> Result?
    ) -> Result? {
        var values: [String: Constant] = [:]
        var options: [JobForm.Option] = []
        for option in self.form.options {
            guard let name = part.localName(of: option.name) else { continue }
            options.append(JobForm.Option(name: name, value: option.value))
            values[name] = self.values[option.name]
        }
        let form = JobForm(kind: .streamProcessor, name: self.form.name, options: options, processor: processor)
        var reader = JobOptionReader(form: form, values: values, range: part.range)
        // An omitted function does not appear among the options, so a nil value is always a mistake, such as an unset
        // parameter.
        for option in options where ProcessorForm.isFunction(option.name) && values[option.name] == .nil {
            reader.report("option-type", "expected a field or a function, got nil", option: option.name)
        }
        let result = body(&reader)
        self.problems += reader.problems
        return reader.problems.isEmpty ? result : nil
    }

    fileprivate mutating func source(_ name: String) -> DataflowDefinition.Source? {
        guard let call = self.connector("source", noun: "a source", example: "(distributed-files \"orders/*.json\")")
        else { return nil }
        let settings = self.streamSettings(input: call, output: nil, hasSlide: true)
        return DataflowDefinition.Source(name: name, call: call, settings: settings, range: self.range)
    }

    fileprivate mutating func sink(of input: String) -> DataflowDefinition.Sink? {
        let call =
            self.actorSink(self.values["sink"], option: "sink")
            ?? self.connector("sink", noun: "a sink", example: "(distributed-path \"results\")")
        return call.map {
            DataflowDefinition.Sink(input: input, call: $0, format: self.sinkFormat(of: $0), range: self.range)
        }
    }

    fileprivate mutating func flow(_ flow: DataflowForm.Flow) -> DataflowDefinition.Flow? {
        let head = self.head(flow.head)
        let steps = flow.steps.compactMap { self.step($0) }
        return head.map { DataflowDefinition.Flow(name: flow.name, head: $0, steps: steps, range: flow.range) }
    }

    private mutating func head(_ head: DataflowForm.Head) -> DataflowDefinition.Head? {
        switch head {
        case .name(let name): return .name(name)
        case .union(let names): return .union(names)
        case .join(let kind, let left, let right, let key, let part):
            return self.reading(part) { reader in
                let join = DataflowDefinition.Join(
                    kind: kind,
                    left: left,
                    right: right,
                    leftKey: reader.group(key, label: kind.rawValue),
                    rightKey: reader.group(key, label: kind.rawValue) { ProcessorForm.rightKeyOption(0, $0) },
                    function: reader.pairFunction(of: kind),
                    interval: reader.interval(),
                    range: part.range
                )
                return .join(join)
            }
        case .sql(let tables, let part):
            return self.reading(part) { reader in
                let option = DataflowForm.queryOption
                guard case .some(.string(let text)) = reader.values[option] else {
                    let message = "sql needs a string, got \(reader.values[option]?.typeName ?? TypeName.nil)"
                    reader.report("option-type", message, help: "write (sql \"SELECT …\")", option: option)
                    return nil
                }
                let range = reader.place(of: option)
                return .sql(.init(text: String(decoding: text, as: UTF8.self), tables: tables, range: range))
            }
        }
    }

    private mutating func interval() -> ClosedRange<Int64>? {
        let bounds = ["from", "to"].map { option -> Int64? in
            guard let value = self.values[option] else { return nil }
            if let problem = TimeSpan.offsetProblem(with: value) {
                self.report("option-value", ":\(option) \(problem)", help: TimeSpan.offsetAdvice, option: option)
            }
            return TimeSpan.offsetMilliseconds(of: value)
        }
        if self.values["from"] != nil, self.values["to"] == nil {
            let help = "add :to with the maximum time from a left record to a matching right one, such as \"0 s\""
            self.report("missing-option", "a join with :from also needs :to", help: help, option: "from")
        }
        guard let to = bounds[1] else { return nil }
        let from = bounds[0] ?? 0
        guard from > to else { return from...to }
        let message = ProcessorForm.Join.problem(from: from, to: to)
        self.report("option-value", message, help: TimeSpan.offsetAdvice, option: "to")
        return nil
    }

    private mutating func pairFunction(of kind: DataflowForm.JoinKind) -> Closure? {
        let option = DataflowForm.functionOption
        switch self.values[option] {
        case nil, .some(.nil): return nil
        case .some(.function(let closure)) where closure.lambda.parameters.count == 2: return closure
        case .some(.builtin(let builtin)):
            let place = self.place(of: option)
            if let closure = Closure(calling: builtin, parameterCounts: 2...2, range: place) { return closure }
        default: break
        }
        let message = "\(kind.rawValue) needs a function of two parameters"
        self.report("option-type", message, help: "write (lambda (left right) …)", option: option)
        return nil
    }

    private mutating func step(_ step: DataflowForm.Step) -> DataflowDefinition.Step? {
        switch step {
        case .records(let form, let part):
            self.step(part, as: form) { reader in reader.segment(form, hasWindow: form.hasWindow).map { .records($0) } }
        case .group(let form, let part):
            self.step(part, as: form) { reader in reader.segment(form, hasWindow: false).map { .group($0) } }
        case .sort(let descending, let part): self.step(part) { .sort($0.order(descending, label: "sort")) }
        case .top(let descending, let per, let part):
            self.step(part) { reader in
                let key = per.map { DataflowDefinition.Key(group: reader.group($0, label: ":per")) }
                return .top(.init(count: reader.count("top"), order: reader.order(descending, label: ":by"), per: key))
            }
        case .limit(let part): self.step(part) { .limit($0.count("limit")) }
        case .distinct(let key, let part):
            self.step(part) { reader in .distinct(key.map { .init(group: reader.group($0, label: "distinct")) }) }
        case .columns(let names, let part): self.step(part) { .columns($0.columns(names)) }
        case .python(let key, let part): self.step(part) { .python($0.pythonCall(on: key)) }
        }
    }

    private mutating func pythonCall(on key: DataflowForm.Key?) -> DataflowDefinition.PythonCall {
        var texts: [String: String] = [:]
        for name in [DataflowForm.targetOption] + DataflowForm.pythonOptionNames {
            guard let value = self.values[name], value != .nil else { continue }
            if value.optionText == nil, ["as", "returns"].contains(name) {
                let help = name == "as" ? "write a keyword" : "write a SQL type such as \"STRUCT(tier TEXT)\""
                self.report("option-type", ":\(name) cannot be \(value.sourceText)", help: help, option: name)
            }
            texts[name] = value.optionText ?? value.sourceText
        }
        return DataflowDefinition.PythonCall(
            target: texts.removeValue(forKey: DataflowForm.targetOption) ?? "",
            files: texts.removeValue(forKey: "code"),
            arguments: key.map { .init(group: self.group($0, label: ":on")) },
            field: texts.removeValue(forKey: "as"),
            returns: texts.removeValue(forKey: "returns"),
            options: texts
        )
    }

    private mutating func step(
        _ part: DataflowForm.Part,
        as processor: ProcessorForm? = nil,
        _ body: (inout JobOptionReader) -> DataflowDefinition.Operation?
    ) -> DataflowDefinition.Step? {
        self.reading(part, as: processor, body).map { DataflowDefinition.Step(operation: $0, range: part.range) }
    }

    private mutating func segment(_ form: ProcessorForm, hasWindow: Bool) -> DataflowDefinition.Segment? {
        let window = hasWindow ? self.window() : nil
        let settings = self.streamSettings(input: nil, output: nil, hasSlide: window?.hasSlide ?? true)
        return self.processing(of: form, reserved: hasWindow ? ProcessorForm.windowFields : []).map {
            DataflowDefinition.Segment(processing: $0, window: window?.specification, settings: settings)
        }
    }

    private mutating func group(
        _ key: DataflowForm.Key,
        label: String,
        named optionName: (Int) -> String = ProcessorForm.keyOption
    ) -> RecordGroup {
        let options = (0..<key.count).map(optionName)
        let functions = options.compactMap { self.recordFunction($0, label: label) }
        return RecordGroup(keys: zip(self.keyNames(options), functions).map { ($0, $1) }, isList: key.isList)
    }

    private mutating func order(_ descending: [Bool], label: String) -> [DataflowDefinition.SortKey] {
        descending.enumerated().compactMap { index, isDescending in
            self.recordFunction(DataflowForm.orderOption(index), label: label).map {
                DataflowDefinition.SortKey(function: $0, isDescending: isDescending)
            }
        }
    }

    private mutating func count(_ label: String) -> Int {
        let value = self.values[DataflowForm.countOption] ?? .nil
        if case .integer(let count) = value, count >= 0 { return Int(count) }
        self.report(
            "option-value",
            "\(label) needs a number of records, got \(value.sourceText)",
            help: "use a non-negative integer",
            option: DataflowForm.countOption
        )
        return 0
    }

    private mutating func columns(_ names: [String]) -> [DataflowDefinition.Column] {
        names.enumerated().compactMap { index, name in
            let option = DataflowForm.typeOption(index)
            guard let type = self.values[option]?.optionText else {
                let help = "write a SQL type such as 'bigint, 'text or \"decimal(12,2)\""
                self.report("option-type", "the column :\(name) needs a type", help: help, option: option)
                return nil
            }
            return DataflowDefinition.Column(name: name, type: type, range: self.place(of: option))
        }
    }
}
