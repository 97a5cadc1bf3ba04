package import FluentSyntax

extension Program {
    /// Returns diagnostics for jobs that use text as a number, access a list by field name, or read a missing field.
    ///
    /// A mistake that would change a result silently is an error. One on which the job will fail is a warning, like a
    /// field that may be optional. CSV fields are assumed to be text. Other records are assumed to resemble the records
    /// that `sampler` reads. `parameters` contains the command-line parameters.
    package func mistakenFields(
        sampling sampler: (any RecordSampling)? = nil,
        parameters: [String: String] = [:]
    ) -> [Diagnostic] {
        let definitions = self.definitions
        return self.jobs.flatMap { job -> [Diagnostic] in
            var check = FieldCheck(job, KnownValues(definitions: definitions, parameters: parameters), sampler)
            if let dataflow = job.dataflow { check.visit(dataflow) } else { check.visitJob() }
            return check.diagnostics
        }
    }
}

/// A checker that validates a job's functions against the known shape of its records.
struct FieldCheck {
    /// The job or dataflow clause that is being checked.
    var job: JobForm
    let known: KnownValues
    let sampler: (any RecordSampling)?

    /// The resources whose first records were sampled.
    ///
    /// This is empty if the fields are determined by a processing step instead.
    var resources: [String] = []

    /// Whether a source never ends, so that its sample may not be the first records that the stream reads.
    var isEndless = false

    /// Whether a filter or a condition has been visited, after which a field may belong to records that are rare.
    private var isSelective = false

    /// The places of the keys that every record must have, and of the values that have a fallback for nil.
    private var keys: Set<SourceRange> = []
    private var guarded: Set<SourceRange> = []

    /// The places of the comparisons that are alternatives for a value which may be a number or a string.
    private var alternatives: Set<SourceRange> = []

    /// The fields whose presence the program tests.
    private var tested: Set<String> = []
    var shapes: [Variable: FieldShape] = [:]
    private var emitted: [FieldShape] = []
    private(set) var diagnostics: [Diagnostic] = []

    init(_ job: JobForm, _ known: KnownValues, _ sampler: (any RecordSampling)?) {
        self.job = job
        self.known = known
        self.sampler = sampler
    }

    private var definitions: [String: Expression] { self.known.definitions }

    func option(_ name: String) -> Expression? { self.job.options.first { $0.name == name }?.value }

    // MARK: Jobs

    mutating func visitJob() {
        self.checkFormat(map: self.lambda(self.option("map")))
        let record = self.record()
        _ = self.shape(of: self.option("time"), calledWith: record)
        if let processor = self.job.processor {
            _ = self.visit(processor, record)
            return
        }
        if let map = self.lambda(self.option("map")), let parameter = map.parameters.last {
            self.shapes[parameter] = record
            _ = self.shape(of: map.body)
        }
        let isText = !self.emitted.isEmpty && self.emitted.allSatisfy { $0 == .text }
        if let reduce = self.lambda(self.option("reduce")), let values = reduce.parameters.last {
            self.shapes[values] = isText ? .texts : .unknown
            _ = self.shape(of: reduce.body)
        }
        if let combiner = self.option("combiner"), case .constant(.builtin(let builtin)) = combiner.kind, isText {
            self.checkTotal(builtin, of: .texts, at: combiner.range)
        }
    }

    /// Returns the shape of the job's records.
    private mutating func record() -> FieldShape {
        let source = self.option("input") ?? self.option("source")
        let format = self.option("format")
        if let sampler = self.sampler,
            let (call, format) = self.known.input(source, format: format, of: self.job), format == .json,
            let sample = sampler.sample(call, format)
        {
            (self.resources, self.isEndless) = ([sample.resource], call.traits.contains(.unbounded))
            return sample.shape
        }
        return FieldShape(
            ofRecordsFrom: source,
            format: format,
            isStream: self.job.kind.isStream,
            self.definitions
        )
    }

    func lambda(_ function: Expression?) -> Lambda? {
        switch function?.kind {
        case .lambda(let lambda): return lambda
        case .global(let name):
            guard case .lambda(let lambda) = self.definitions[name]?.kind else { return nil }
            return lambda
        default: return nil
        }
    }

    /// Checks the clauses of a processor, and returns the shape of the records before they are grouped.
    mutating func visit(_ processor: ProcessorForm, _ record: FieldShape) -> FieldShape {
        var record = record
        var stages = processor.stages[...]
        for (index, step) in processor.steps.enumerated() {
            while let stage = stages.first, stage.stepCount <= index {
                if ![.keyBy, .deduplicate].contains(stage.kind) { record = .unknown }
                stages.removeFirst()
            }
            _ = self.shape(of: self.option(ProcessorForm.stepOption(index)), calledWith: record)
            switch step {
            case .filter: self.isSelective = true
            case .side: break
            case .enrich:
                let name = self.option(ProcessorForm.asOption(index))
                record = name == nil ? .unknown : record.adding(field: name?.constant?.optionText)
            case .map:
                record = Self.fields(writtenIn: self.lambda(self.option(ProcessorForm.stepOption(index)))?.body)
                if record != .unknown { self.resources = [] }
            case .flatMap: record = .unknown
            }
        }
        if stages.contains(where: { ![.keyBy, .deduplicate].contains($0.kind) }) { record = .unknown }
        for index in 0..<processor.keyCount {
            self.noteKey(self.option(ProcessorForm.keyOption(index)))
            _ = self.shape(of: self.option(ProcessorForm.keyOption(index)), calledWith: record)
        }
        for (index, aggregate) in processor.aggregates.enumerated() {
            guard let input = self.option(ProcessorForm.inputOption(index)) else { continue }
            let shape = self.shape(of: input, calledWith: record)
            let total: Builtin? =
                switch aggregate.function {
                case .sum: .sum
                case .mean: .mean
                case .quantile: .quantile
                default: nil
                }
            if let total, shape == .text { self.checkTotal(total, of: .texts, at: input.range) }
        }
        return record
    }

    /// Returns the fields of the map literal with which a function ends, if it does.
    private static func fields(writtenIn body: Expression?) -> FieldShape {
        switch body?.kind {
        case .let(_, let inner): return self.fields(writtenIn: inner)
        case .map(let entries):
            let names: [String] = entries.compactMap { $0.key.constant?.optionText }
            return names.count == entries.count ? .fields(Dictionary(names.map { ($0, .unknown) }) { $1 }) : .unknown
        default: return .unknown
        }
    }

    mutating func noteKey(_ key: Expression?) {
        if let key, !self.isSelective { self.keys.insert(key.range) }
    }

    /// Returns the shape of the result of applying a field accessor or function to a record.
    mutating func shape(of function: Expression?, calledWith record: FieldShape) -> FieldShape {
        if case .constant(.keyword(let name)) = function?.kind, let function {
            if record == .texts { self.reportName(":\(name)", at: function.range) }
            if case .fields = record {
                return self.field(at: [function], of: record, at: function.range, isOptional: false)
            }
            return record == .row ? .text : .unknown
        }
        guard let lambda = self.lambda(function), let parameter = lambda.parameters.first else { return .unknown }
        self.shapes[parameter] = record
        return self.shape(of: lambda.body)
    }

    // MARK: Expressions

    /// Checks an expression and each of its subexpressions once, and returns its shape.
    mutating func shape(of expression: Expression) -> FieldShape {
        switch expression.kind {
        case .constant(.string): return .text
        case .constant(.integer), .constant(.float): return .number
        case .constant: return .unknown
        case .variable(let variable): return self.shapes[variable] ?? .unknown
        case .let(let bindings, let body):
            for binding in bindings { self.shapes[binding.variable] = self.shape(of: binding.value) }
            return self.shape(of: body)
        case .if(let condition, let then, let otherwise):
            _ = self.shape(of: condition)
            self.isSelective = true
            return .common([self.shape(of: then), self.shape(of: otherwise)])
        case .and(let terms), .or(let terms):
            self.isSelective = true
            if case .or = expression.kind { self.guarded.formUnion(terms.map(\.range)) }
            self.alternatives.formUnion(Self.alternatives(among: terms))
            return .common(terms.map { self.shape(of: $0) })
        case .sequence(let forms): return forms.map { self.shape(of: $0) }.last ?? .unknown
        case .forEach(let variable, let sequence, let body, _):
            self.shapes[variable] = self.shape(of: sequence).element
            _ = self.shape(of: body)
            return .unknown
        case .match(let subject, let clauses):
            let shape = self.shape(of: subject)
            self.isSelective = true
            for clause in clauses {
                self.bind(clause.pattern, to: shape)
                _ = self.shape(of: clause.body)
            }
            return .unknown
        case .builtin(let builtin, let arguments): return self.shape(of: builtin, arguments, at: expression.range)
        default:
            var found = self
            expression.forEachChild { _ = found.shape(of: $0) }
            self = found
            return .unknown
        }
    }

    private mutating func bind(_ pattern: Pattern, to shape: FieldShape) {
        switch pattern {
        case .any, .constant, .message: break
        case .binding(let variable): self.shapes[variable] = shape
        case .list(let parts): for part in parts { self.bind(part, to: shape.element) }
        case .map(let entries):
            for entry in entries {
                let name = entry.key.optionText
                let field: FieldShape? =
                    if case .fields(let fields) = shape { name.flatMap { fields[$0] } } else { nil }
                self.bind(entry.pattern, to: shape == .row ? .text : field ?? .unknown)
            }
        case .guarded(let inner, let condition):
            self.bind(inner, to: shape)
            _ = self.shape(of: condition)
        }
    }

    private mutating func shape(
        of builtin: Builtin,
        _ arguments: [Expression],
        at range: SourceRange
    ) -> FieldShape {
        if builtin.callsWithElements, arguments.count == 2, case .lambda(let function) = arguments[0].kind {
            let sequence = self.shape(of: arguments[1])
            if let parameter = function.parameters.first { self.shapes[parameter] = sequence.element }
            _ = self.shape(of: function.body)
            return builtin.shape(for: [.unknown, sequence])
        }
        if builtin == .emit { self.noteKey(arguments[0]) }
        if builtin == .isNil { self.guarded.insert(arguments[0].range) }
        if builtin == .contains, let name = arguments.last?.constant?.optionText { self.tested.insert(name) }
        let found = arguments.map { self.shape(of: $0) }
        switch builtin {
        case .parseInt where found.count == 2, .parseFloat where found.count == 2: return .common([.number, found[1]])
        case .emit: self.emitted.append(found[1])
        case .lookup: return found.count > 2 ? .unknown : self.shape(ofRowsOf: arguments[0])
        case .get where found[0] == .texts: if self.checkName(arguments[1]) { return .unknown }
        case .getIn where found[0] == .texts:
            if let first = arguments[1].elements?.first { _ = self.checkName(first.value) }
        case .get, .getIn:
            guard case .fields = found[0] else { break }
            let names = builtin == .get ? [arguments[1]] : arguments[1].elements?.map(\.value) ?? []
            let isOptional = arguments.count > 2
            return self.field(at: names, of: found[0], named: arguments[0], at: range, isOptional: isOptional)
        case .sum, .mean: self.checkTotal(builtin, of: found[0], at: arguments[0].range)
        default: if !self.alternatives.contains(range) { self.checkNumbers(builtin, arguments, found) }
        }
        return builtin.shape(for: found)
    }

    private func shape(ofRowsOf table: Expression) -> FieldShape {
        guard case .global(let name) = table.kind,
            case .connector(TableDefinition.constructor, let sources, _) = self.definitions[name]?.kind
        else { return .unknown }
        return FieldShape(ofRecordsFrom: sources.first, format: nil, isStream: true, self.definitions)
    }

    // MARK: Diagnostics

    /// Returns the shape of the field at the given path, and reports it if no sampled record has that field.
    private mutating func field(
        at keys: [Expression],
        of record: FieldShape,
        named owner: Expression? = nil,
        at range: SourceRange,
        isOptional: Bool
    ) -> FieldShape {
        var shape = record
        var path = owner.map { Self.path(to: $0) } ?? []
        for key in keys {
            switch (shape, key.constant.flatMap(ElementKey.init)) {
            case (.elements(let element), .some(.position)): shape = element
            case (.fields(let fields), .some(.field(let name))):
                guard let field = fields[name] else {
                    if !isOptional { self.reportMissing(name, in: path, among: fields.keys.sorted(), at: range) }
                    return .unknown
                }
                path.append(name)
                shape = field
            default: return .unknown
            }
        }
        return shape == .missing ? .unknown : shape
    }

    /// Returns the statically known path of field names that an expression uses to reach a nested map.
    private static func path(to expression: Expression) -> [String] {
        guard case .builtin(.get, let arguments) = expression.kind,
            case .some(.field(let name)) = arguments[1].constant.flatMap(ElementKey.init)
        else { return [] }
        return self.path(to: arguments[0]) + [name]
    }

    private mutating func reportMissing(_ name: String, in path: [String], among names: [String], at range: SourceRange)
    {
        let place = path.isEmpty ? "" : " in '\(path.joined(separator: "."))'"
        let nearest = Self.nearest(to: name, among: names).map { "did you mean '\($0)'? " } ?? ""
        let isGuarded = self.guarded.contains(range) || self.tested.contains(name)
        guard !self.resources.isEmpty else {
            let message = "the records of this flow have no field '\(name)'\(place)"
            let help = "\(nearest)Their fields are \(names.joined(separator: ", "))"
            return self.report("unknown-field", message, help: help, at: range, isError: !isGuarded)
        }
        // A stream judges an endless source itself, because only it knows whether it has written any output.
        let isMistake = name.respelling(among: names) != nil || self.keys.contains(range)
        let resources = self.resources.map { "'\($0)'" }.joined(separator: " or ")
        self.report(
            "unknown-field",
            "none of the first records of \(resources) has a field '\(name)'\(place)",
            help: "\(nearest)If the field is optional, give it a default: (get … :\(name) nil)",
            at: range,
            isError: isMistake && !isGuarded && !self.isEndless
        )
    }

    /// Returns the closest field name, preferring one that differs only in case or punctuation, such as `user_id` for
    /// `user-id`.
    private static func nearest(to name: String, among names: [String]) -> String? {
        let letters = { (name: String) in name.lowercased().filter { $0.isLetter || $0.isNumber } }
        return names.first { letters($0) == letters(name) } ?? name.nearest(among: names)
    }

    private mutating func checkNumbers(_ builtin: Builtin, _ arguments: [Expression], _ found: [FieldShape]) {
        if [.equal, .notEqual].contains(builtin) { self.checkTexts(arguments, found) }
        let isMixed = builtin.compares && found.contains(.number) || builtin.calculates
        guard isMixed else { return }
        for (argument, shape) in zip(arguments, found) where shape == .text && argument.constant == nil {
            let text = Self.text(argument)
            let fault =
                switch builtin {
                case .equal, .notEqual: "which never equals a number"
                case .less, .lessOrEqual, .greater, .greaterOrEqual: "which cannot be compared with a number"
                default: "and \(builtin.name) needs numbers"
                }
            self.report(
                "text-as-number",
                "\(text) is text, \(fault)",
                help: "write (parse-int \(text)) or (parse-float \(text))",
                at: argument.range,
                isError: [.equal, .notEqual].contains(builtin) && !argument.hasDefault
            )
        }
    }

    /// Returns the places of the terms that compare one value with a string and with a number.
    private static func alternatives(among terms: [Expression]) -> [SourceRange] {
        var found: [String: [(isText: Bool, range: SourceRange)]] = [:]
        for term in terms {
            guard case .builtin(let builtin, let arguments) = term.kind, [.equal, .notEqual].contains(builtin),
                let literal = arguments.lazy.compactMap(\.constant).first,
                let value = arguments.first(where: { $0.constant == nil })
            else { continue }
            found[ExpressionPrinter().text(value), default: []].append((literal.optionText != nil, term.range))
        }
        return found.values.filter { Set($0.map(\.isText)).count > 1 }.flatMap { $0.map(\.range) }
    }

    /// Reports a number that is compared with a string literal, which it can never equal.
    private mutating func checkTexts(_ arguments: [Expression], _ found: [FieldShape]) {
        guard let written = arguments.lazy.compactMap({ $0.constant?.optionText }).first else { return }
        for (argument, shape) in zip(arguments, found) where shape == .number && argument.constant == nil {
            let isNumber = Double(written) != nil
            self.report(
                "number-as-text",
                "\(Self.text(argument)) is a number, which never equals a string",
                help: isNumber ? "write \(written) without quotes" : "compare it with a number",
                at: argument.range,
                isError: !argument.hasDefault
            )
        }
    }

    private mutating func checkTotal(_ builtin: Builtin, of shape: FieldShape, at range: SourceRange) {
        guard shape == .texts || shape == .elements(.text), [.sum, .mean, .quantile].contains(builtin) else { return }
        self.report(
            "text-as-number",
            "\(builtin.name) needs numbers, but these values are text",
            help: "convert them with parse-int or parse-float when the record is read",
            at: range
        )
    }

    /// Warns and returns true if the given key is a field name, which cannot be used to index a list.
    private mutating func checkName(_ key: Expression) -> Bool {
        guard let constant = key.constant, case .some(.field) = ElementKey(constant) else { return false }
        self.reportName(ExpressionPrinter().text(key), at: key.range)
        return true
    }

    private mutating func reportName(_ name: String, at range: SourceRange) {
        self.report(
            "list-without-names",
            "this is a list, which has no field \(name)",
            help: "read CSV that has a header line with (csv :header true), or access fields by index, as in (get row "
                + "0)",
            at: range
        )
    }

    mutating func report(_ code: String, _ message: String, help: String, at range: SourceRange, isError: Bool = false)
    {
        // A function may be used twice, and a field may be read in several places.
        let isKnown = self.diagnostics.contains { $0.code == code && ($0.range == range || $0.message == message) }
        guard !isKnown else { return }
        self.diagnostics.append(Diagnostic(isError ? .error : .warning, code, message, help: help, at: range))
    }

    private static let textLimit = 60

    static func text(_ expression: Expression) -> String {
        let text = ExpressionPrinter().text(expression)
        return text.count <= Self.textLimit ? text : "…"
    }
}

extension Expression {
    /// Whether the expression reads a part of a collection with a default, which may have another type.
    fileprivate var hasDefault: Bool {
        guard case .builtin(let builtin, let arguments) = self.kind else { return false }
        return [.get, .getIn, .nth].contains(builtin) && arguments.count == 3
    }
}
