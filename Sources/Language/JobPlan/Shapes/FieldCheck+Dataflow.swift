import FluentSyntax

/// Field checking for a `define-dataflow`, which propagates each source's record shape through the flows.
extension FieldCheck {
    /// The statically known information about the records of a source or flow.
    private struct Records {
        var shape = FieldShape.unknown

        /// The input files or other resources that were sampled to infer the shape.
        var resources: [String] = []

        /// Returns a description of records that may have the fields of either input or of both.
        func merged(with other: Records) -> Records {
            guard case .fields = self.shape, case .fields = other.shape else {
                return Records(shape: .common([self.shape, other.shape]))
            }
            let added = other.resources.filter { !self.resources.contains($0) }
            return Records(shape: self.shape.merged(with: other.shape), resources: self.resources + added)
        }
    }

    mutating func visit(_ dataflow: DataflowForm) {
        let whole = self.job
        var named: [String: Records] = [:]
        for source in dataflow.sources {
            self.enter(source.part, of: whole)
            self.checkFormat()
            let records = self.sourceRecords()
            _ = self.shape(ofOption: "time", in: records)
            named[source.name] = records
        }
        for flow in dataflow.flows {
            var records = Records()
            switch flow.head {
            case .name(let name): records = named[name] ?? records
            case .union(let names):
                let inputs = names.map { named[$0] ?? Records() }
                records = inputs.dropFirst().reduce(inputs.first ?? records) { $0.merged(with: $1) }
            case .join(let kind, let left, let right, let key, let part):
                self.enter(part, of: whole)
                records = self.join(kind, named[left] ?? records, named[right] ?? records, key: key)
            case .sql: break
            }
            for step in flow.steps { records = self.visit(step, of: whole, records) }
            named[flow.name] = records
        }
    }

    /// Brings one clause's options into scope, under the names that they would have in a stream processor.
    private mutating func enter(_ part: DataflowForm.Part, of job: JobForm) {
        let options = job.options.compactMap { option in
            part.localName(of: option.name).map { JobForm.Option(name: $0, value: option.value) }
        }
        self.job = JobForm(kind: .streamProcessor, name: job.name, options: options, processor: nil)
    }

    private mutating func sourceRecords() -> Records {
        let (source, format) = (self.option("source"), self.option("format"))
        if let (call, format) = self.known.input(source, format: format, standard: .json, of: self.job),
            let sample = self.sampler?.sample(call, format)
        {
            self.isEndless = self.isEndless || call.traits.contains(.unbounded)
            return Records(shape: sample.shape, resources: [sample.resource])
        }
        return Records(shape: FieldShape(ofRecordsFrom: source, format: format, isStream: true, self.known.definitions))
    }

    /// Checks the field or function that the named option specifies, and returns the shape of its result.
    private mutating func shape(ofOption name: String, in records: Records) -> FieldShape {
        self.resources = records.resources
        return self.shape(of: self.option(name), calledWith: records.shape)
    }

    private mutating func join(
        _ kind: DataflowForm.JoinKind,
        _ left: Records,
        _ right: Records,
        key: DataflowForm.Key
    ) -> Records {
        for index in 0..<key.count {
            let options = [ProcessorForm.keyOption(index), ProcessorForm.rightKeyOption(0, index)]
            for option in options { self.noteKey(self.option(option)) }
            let shapes = [self.shape(ofOption: options[0], in: left), self.shape(ofOption: options[1], in: right)]
            guard let text = shapes.firstIndex(of: .text), shapes[1 - text] == .number,
                let textKey = self.option(options[text]), let numberKey = self.option(options[1 - text])
            else { continue }
            let sides = ["left", "right"]
            self.report(
                "text-as-number",
                "the \(sides[text]) key \(Self.text(textKey)) is text and the \(sides[1 - text]) key "
                    + "\(Self.text(numberKey)) is a number, so no records match in this \(kind.rawValue)",
                help: "read a CSV source with :types 'infer, or use a function that calls parse-int as the key",
                at: textKey.range,
                isError: true
            )
        }
        if kind == .semi || kind == .anti { return left }
        let merged = left.merged(with: right)
        guard let function = self.option(DataflowForm.functionOption) else { return merged }
        if let lambda = self.lambda(function), lambda.parameters.count == 2 {
            self.resources = left.resources + right.resources.filter { !left.resources.contains($0) }
            self.shapes[lambda.parameters[0]] = left.shape
            self.shapes[lambda.parameters[1]] = right.shape
            _ = self.shape(of: lambda.body)
        }
        return Records()
    }

    private mutating func visit(_ step: DataflowForm.Step, of job: JobForm, _ records: Records) -> Records {
        self.resources = records.resources
        var options: [String] = []
        switch step {
        case .records(let form, let part):
            self.enter(part, of: job)
            let shape = self.visit(form, records.shape)
            return form.hasWindow ? Records() : Records(shape: shape, resources: self.resources)
        case .group(let form, let part):
            self.enter(part, of: job)
            return self.groups(form, of: self.visit(form, records.shape))
        case .columns(let names, let part):
            self.enter(part, of: job)
            for (index, name) in names.enumerated()
            where self.option(DataflowForm.typeOption(index))?.constant?.optionText != DataflowForm.eventTimeType {
                _ = self.shape(of: Expression(.constant(.keyword(name)), range: part.range), calledWith: records.shape)
            }
            return Records(shape: .fields(Dictionary(names.map { ($0, .unknown) }) { first, _ in first }))
        case .sort(let order, let part):
            self.enter(part, of: job)
            options = order.indices.map(DataflowForm.orderOption)
        case .top(let order, let key, let part):
            self.enter(part, of: job)
            let keys = (0..<(key?.count ?? 0)).map(ProcessorForm.keyOption)
            for option in keys { self.noteKey(self.option(option)) }
            options = order.indices.map(DataflowForm.orderOption) + keys
        case .distinct(let key, let part):
            self.enter(part, of: job)
            options = (0..<(key?.count ?? 0)).map(ProcessorForm.keyOption)
            for option in options { self.noteKey(self.option(option)) }
        case .python(let key, let part):
            self.enter(part, of: job)
            for index in 0..<(key?.count ?? 0) { _ = self.shape(ofOption: ProcessorForm.keyOption(index), in: records) }
            return Records()
        case .limit: break
        }
        for option in options { _ = self.shape(ofOption: option, in: records) }
        return records
    }

    /// Returns a description of the records that a `group-by` produces.
    private mutating func groups(_ form: ProcessorForm, of input: FieldShape) -> Records {
        let keys = (0..<form.keyCount).map { self.option(ProcessorForm.keyOption($0)) }
        // A constant key other than a keyword gets the same output field name as a function key.
        let values = keys.map { key in self.lambda(key) == nil ? key.flatMap(self.known.value) : Constant.nil }
        var fields: [String: FieldShape] = [:]
        for (key, name) in zip(keys, ProcessorForm.keyNames(values)) {
            guard let name else { return Records() }
            fields[name] = self.shape(of: key, calledWith: input)
        }
        for aggregate in form.aggregates {
            let isNumber = [.count, .countDistinct, .countDistinctApproximate, .sum, .mean].contains(aggregate.function)
            fields[aggregate.name] = isNumber ? .number : .unknown
        }
        return Records(shape: .fields(fields))
    }
}
