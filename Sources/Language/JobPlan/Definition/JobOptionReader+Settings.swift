import FluentSyntax

extension JobOptionReader {
    /// Validates and returns the combiner, which reduces a subset of a key's values to a single equivalent value.
    mutating func combiner() -> Constant? {
        guard let value = self.values["combiner"], value != .nil else { return nil }
        if self.values["reduce"] == nil {
            self.report(
                "combiner-without-reduce",
                ":combiner has no effect without :reduce",
                help: "remove it, or add :reduce (lambda (key values) …)",
                option: "combiner"
            )
        }
        switch value {
        case .builtin(.sum), .builtin(.min), .builtin(.max), .builtin(.first), .builtin(.last):
            return value
        case .builtin(let builtin):
            self.refuse(combiner: builtin)
        case .function(let closure) where closure.lambda.parameters.count == 1:
            return Self.wrappedBuiltin(closure) ?? value
        case .function(let closure):
            let count = closure.lambda.parameters.count
            self.report(
                "parameter-count",
                ":combiner must take one parameter, the list of values, but takes \(count)",
                help: "write (lambda (values) …)",
                option: "combiner"
            )
        default:
            self.report(
                "option-type",
                ":combiner needs a function, got \(value.typeName)",
                help: "write sum, min, max or (lambda (values) …)",
                option: "combiner"
            )
        }
        return nil
    }

    /// Returns the builtin that a closure simply wraps, such as `sum` for `(lambda (values) (sum values))`.
    private static func wrappedBuiltin(_ closure: Closure) -> Constant? {
        guard
            case .builtin(let builtin, let arguments) = closure.lambda.body.kind,
            [.sum, .min, .max].contains(builtin),
            arguments.count == 1,
            case .variable(let variable) = arguments[0].kind,
            variable == closure.lambda.parameters[0]
        else { return nil }
        return .builtin(builtin)
    }

    private mutating func refuse(combiner builtin: Builtin) {
        let rule = "a combiner may run zero or more times, including on its own results"
        let advice = "remove :combiner; the planner detects aggregates in :reduce and applies partial aggregation"
        switch builtin {
        case .count, .countDistinct, .mean:
            self.report(
                "combiner-not-repeatable",
                "\(builtin.name) cannot be a combiner: \(rule), and applying \(builtin.name) to partial results "
                    + "gives a wrong result",
                help: advice,
                option: "combiner"
            )
        default:
            self.report(
                "combiner-not-repeatable",
                "\(builtin.name) cannot be a combiner, because its result cannot be substituted for its input values",
                help: "write sum, min, max or (lambda (values) …)",
                option: "combiner"
            )
        }
    }

    mutating func partitions() -> Int? {
        guard let value = self.values["partitions"], value != .nil else { return nil }
        let limit = JobDefinition.partitionLimit
        if case .integer(let count) = value, (1...Int64(limit)).contains(count) { return Int(count) }
        let found = if case .integer(let count) = value { "\(count)" } else { value.typeName }
        self.report(
            "option-value",
            ":partitions needs an integer from 1 to \(limit), got \(found)",
            option: "partitions"
        )
        return nil
    }

    mutating func size(_ option: String) -> Int64? {
        guard let value = self.values[option], value != .nil else { return nil }
        let bytes: Int64? =
            switch value {
            case .integer(let count): count
            case .string(let text): MemorySize.bytes(of: String(decoding: text, as: UTF8.self))
            default: nil
            }
        guard let bytes, bytes >= 0 else {
            self.report(
                "option-value",
                ":\(option) needs a size, got \(value.optionText.map { "\"\($0)\"" } ?? value.typeName)",
                help: MemorySize.advice,
                option: option
            )
            return nil
        }
        return bytes
    }

    mutating func memory() -> Int64? {
        guard let bytes = self.size("memory") else { return nil }
        guard bytes >= JobDefinition.memoryMinimumBytes else {
            let minimum = MemorySize.text(of: JobDefinition.memoryMinimumBytes)
            self.report("option-value", ":memory is below the minimum of \(minimum)", option: "memory")
            return nil
        }
        return bytes
    }

    mutating func errorPolicy() -> ErrorPolicy {
        guard let value = self.values["on-error"], value != .nil else { return .fail }
        if case .connector(let call) = value, call.name == "dead-letter" {
            if call.arguments.count == 1, case .connector(let sink) = call.arguments[0] {
                self.refuseStore(sink, option: "on-error")
                return .deadLetter(sink)
            }
            self.report(
                "option-value",
                "dead-letter needs a sink",
                help: "write (dead-letter (distributed-path \"rejected\"))",
                option: "on-error"
            )
            return .fail
        }
        switch value.optionText {
        case "fail": return .fail
        case "skip": return .skip
        default:
            self.report(
                "option-value",
                ":on-error needs 'fail, 'skip or (dead-letter SINK), got \(value.optionText ?? value.typeName)",
                option: "on-error"
            )
            return .fail
        }
    }

    /// Returns the record format of a source or sink.
    ///
    /// The call's own `:format` takes precedence over the job's `:format`.
    mutating func format(
        of call: ConnectorCall,
        fallback: Constant?,
        standard: RecordFormat = .text
    ) -> RecordFormat {
        let isJSON = call.traits.contains(.jsonRecords)
        guard let value = call.option("format") ?? (isJSON ? nil : fallback), value != .nil else {
            return isJSON ? .json : standard
        }
        if case .connector(let format) = value, format.name == "csv" {
            return .csv(self.dialect(of: format, for: call))
        }
        switch value.optionText {
        case "text": return .text
        case "json": return .json
        case "bytes", "raw": return .bytes
        case "csv": return .csv(self.dialect(of: call, for: call))
        // The connector validates any other format, and converts between it and JSON records.
        case .some where call.option("format") == value: return .json
        case .some(let name):
            let message = ":format '\(name) must be an option of the source"
            let help = "write (\(call.name) \"…\" :format '\(name))"
            self.problems.append(Diagnostic(.error, "option-value", message, help: help, at: self.place(of: "format")))
            return .json
        case nil:
            self.problems.append(
                Diagnostic(
                    .error,
                    "option-value",
                    ":format must be one of \(RecordFormat.names.joined(separator: ", ")), not "
                        + value.typeName,
                    at: call.option("format") == nil ? self.place(of: "format") : call.range
                )
            )
            return .text
        }
    }

    mutating func flag(_ name: String, of call: ConnectorCall) -> Bool {
        switch call.option(name) {
        case nil, .some(.nil), .some(.boolean(false)): return false
        case .some(.boolean(true)): return true
        case .some(let other):
            self.problems.append(
                Diagnostic(.error, "option-type", ":\(name) needs true or false, got \(other.typeName)", at: call.range)
            )
            return false
        }
    }

    func place(of option: String) -> SourceRange {
        self.form.options.first { $0.name == option }?.value.range ?? self.range
    }
}
