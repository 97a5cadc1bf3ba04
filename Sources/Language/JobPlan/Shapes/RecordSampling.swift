package import FluentSyntax

/// A sampler of the first records in a source, which is used to check a program's field accesses before it runs.
package protocol RecordSampling {
    /// Returns a sample, or nil if the source has no data yet or is unreadable.
    ///
    /// Read errors are reported later, when the job runs.
    func sample(_ source: ConnectorCall, _ format: RecordFormat) -> RecordSample?
}

/// The shape inferred from the first records of a source.
package struct RecordSample: Sendable {
    /// The resource that was sampled.
    package let resource: String
    package let shape: FieldShape

    package init(resource: String, shape: FieldShape) {
        self.resource = resource
        self.shape = shape
    }
}

/// An evaluator of expressions whose values are known before a program runs.
struct KnownValues {
    let definitions: [String: Expression]

    /// The command-line parameters.
    let parameters: [String: String]

    /// Returns the value of an expression, or nil if it is not known statically.
    func value(of expression: Expression) -> Constant? {
        switch expression.kind {
        case .constant(let constant): return constant
        case .global(let name): return self.definitions[name].flatMap { self.value(of: $0) }
        case .list(let elements): return self.values(of: elements).map { .list($0) }
        case .builtin(.param, let arguments):
            guard let name = arguments.first?.constant?.optionText else { return nil }
            if let value = self.parameters[name] { return .string(Array(value.utf8)) }
            return arguments.dropFirst().first.flatMap { self.value(of: $0) }
        case .builtin(.str, let arguments):
            guard let parts = self.values(of: arguments) else { return nil }
            let texts = parts.compactMap { if case .string(let text) = $0 { text } else { nil } }
            return texts.count == parts.count ? .string(texts.flatMap(\.self)) : nil
        case .connector(let name, let arguments, let options):
            guard let arguments = self.values(of: arguments), let values = self.values(of: options.map(\.value)) else {
                return nil
            }
            let known = zip(options, values).map { ConnectorOption(name: $0.name, value: $1) }
            return .connector(ConnectorCall(name: name, arguments: arguments, options: known, range: expression.range))
        default: return nil
        }
    }

    private func values(of expressions: [Expression]) -> [Constant]? {
        let values = expressions.compactMap { self.value(of: $0) }
        return values.count == expressions.count ? values : nil
    }

    /// Returns a source and its format, or nil if they are not known statically.
    func input(
        _ source: Expression?,
        format: Expression?,
        standard: RecordFormat = .text,
        of job: JobForm
    ) -> (call: ConnectorCall, format: RecordFormat)? {
        guard let source, case .connector(let call)? = self.value(of: source), call.name != StreamSourceCall.union
        else {
            return nil
        }
        let fallback = format.map { self.value(of: $0) }
        if case .some(.none) = fallback { return nil }
        var reader = JobOptionReader(form: job, values: [:], range: source.range)
        let format = reader.format(of: call, fallback: fallback ?? nil, standard: standard)
        return reader.problems.isEmpty ? (call, format) : nil
    }
}
