import FluentSyntax

/// The form in which batch jobs exchange records with topics, whose messages may contain newlines.
extension JobOptionReader {
    /// Returns the call and the record format with which a batch job reads a source.
    ///
    /// A topic delivers a message of text or bytes as a JSON string.
    mutating func batchSource(_ call: ConnectorCall, _ format: RecordFormat) -> (ConnectorCall, RecordFormat) {
        guard call.hasMessages else { return (call, self.delimited(format, of: call)) }
        if call.hasTombstones { self.refuseInBatch("tombstones", of: call) }
        if case .csv(let dialect) = format, dialect.hasHeader || dialect.types == .inferred {
            let help = "read the topic with a stream or with SQL"
            let option = dialect.hasHeader ? "header" : "types 'infer"
            self.refuse(option, of: call, "is not supported when a batch job reads a topic", help: help)
        }
        return format == .text || format == .bytes ? (call.replacing("format", .symbol("text")), .json) : (call, format)
    }

    /// Returns the call and the record format with which a batch job writes to a sink.
    ///
    /// The settings of a connector do not distinguish keywords from strings, so each header starts with `:` or `=`.
    mutating func batchSink(_ call: ConnectorCall, _ format: RecordFormat) -> (ConnectorCall, RecordFormat) {
        if case .csv(var dialect) = format, dialect.hasHeader, call.traits.contains(.console) {
            dialect.isPrinted = true
            return (call, .csv(dialect))
        }
        // The sink formats each record itself, after it has removed the fields that name its folder.
        if call.traits.contains(.files), (call.option("partition-by") ?? .nil) != .nil { return (call, .typed) }
        guard call.hasMessages else { return (call, format) }
        if let option = MessageOptions(call, isRekeyed: true).streamOption { self.refuseInBatch(option, of: call) }
        guard case .map(let entries)? = call.option("headers") else { return (call, .stored) }
        let marked = entries.map { entry in
            let mark = if case .keyword = entry.value { ":" } else { "=" }
            let text = mark + (entry.value.optionText ?? entry.value.sourceText)
            return ConstantEntry(entry.key, .string(Array(text.utf8)))
        }
        return (call.replacing("headers", .map(marked)), .stored)
    }

    private mutating func refuseInBatch(_ option: String, of call: ConnectorCall) {
        let problem = "\(call.option(option)?.sourceText ?? "") is not supported in a batch job"
        self.refuse(option, of: call, problem, help: "run a stream with --until-idle, or use SQL")
    }
}

extension ConnectorCall {
    fileprivate func replacing(_ option: String, _ value: Constant) -> ConnectorCall {
        let options = self.options.filter { $0.name != option } + [ConnectorOption(name: option, value: value)]
        return ConnectorCall(name: self.name, arguments: self.arguments, options: options, range: self.range)
    }
}
