import FluentSyntax

/// Maps, queues and actor types among the evaluated options of a job.
extension JobOptionReader {
    /// Returns the sink for the name of an actor type.
    func actorSink(_ value: Constant?, option: String) -> ConnectorCall? {
        guard case .symbol(let type)? = value else { return nil }
        let name = StoreConnector.actorType.rawValue
        return ConnectorCall(name: name, arguments: [.symbol(type)], options: [], range: self.place(of: option))
    }

    /// Returns the format in which a job writes to a sink.
    ///
    /// The store takes values rather than text.
    mutating func sinkFormat(of sink: ConnectorCall) -> RecordFormat {
        sink.isStoreSink ? .stored : self.format(of: sink, fallback: nil)
    }

    /// Reports a map or a queue that is given to an option whose records are written as JSON.
    mutating func refuseStore(_ sink: ConnectorCall?, option: String) {
        guard let sink, sink.isStoreSink else { return }
        self.report(
            "option-type",
            "the sink of :\(option) cannot be \(sink.name)",
            help: "write these records to files, a topic or (stdout)",
            option: option
        )
    }

    /// Returns the format of one source of a stream.
    ///
    /// The store delivers values, which are planned like JSON records.
    mutating func sourceFormat(of source: ConnectorCall, fallback: Constant?) -> RecordFormat {
        guard !source.isStoreSource else { return .json }
        let format = self.format(of: source, fallback: fallback, standard: .json)
        let isUnbounded = source.name.hasPrefix("kafka-") || source.option("follow") == .boolean(true)
        if isUnbounded, case .csv(let dialect) = format, dialect.types == .inferred {
            let example = dialect.hasHeader ? ":price" : ":column2"
            let reason = "cannot be inferred from a topic or a followed file, because its records arrive one by one"
            self.refuse("types", of: source, reason, help: "name the types, as in :types {\(example) 'float}")
        }
        return format
    }
}

extension ConnectorCall {
    fileprivate var isStoreSink: Bool { StoreConnector(rawValue: self.name)?.isSink == true }

    /// Whether the call reads from the store.
    ///
    /// A connector from another package may also be called `changes`, but it cannot take a map.
    var isStoreSource: Bool {
        if case .connector? = self.arguments.first { return self.name == StoreConnector.changes.rawValue }
        return self.name == StoreConnector.queue.rawValue
    }
}
