import FluentSyntax

/// The handling of job options whose values are distributed maps, queues or actor types.
extension JobOptionReader {
    /// Returns a sink that sends to the actor type that `value` names, or nil if `value` is not a symbol.
    func actorSink(_ value: Constant?, option: String) -> ConnectorCall? {
        guard case .symbol(let type)? = value else { return nil }
        let name = StoreConnector.actorType.rawValue
        return ConnectorCall(name: name, arguments: [.symbol(type)], options: [], range: self.place(of: option))
    }

    /// Returns the format in which a job writes to the given sink.
    ///
    /// Sinks in the transactional store accept values rather than text.
    mutating func sinkFormat(of sink: ConnectorCall) -> RecordFormat {
        guard !sink.isStoreSink else { return .stored }
        let format = self.format(of: sink, fallback: nil)
        guard format == .json else { return format }
        // An HTTP sink takes JSON too, but does not convert it.
        let isTable = sink.traits.contains(.jsonRecords) && !sink.traits.contains(.secretURL)
        return isTable || sink.option("format")?.optionText.map { $0 != "json" } == true ? .typed : .json
    }

    /// Reports an error if a store sink, such as a map or queue, is given for an option whose output is JSON records.
    mutating func refuseStore(_ sink: ConnectorCall?, option: String) {
        guard let sink, sink.isStoreSink else { return }
        self.report(
            "option-type",
            "the sink of :\(option) cannot be \(sink.name)",
            help: "write these records to files, a topic or (stdout)",
            option: option
        )
    }

    /// Returns the record format of a stream source.
    ///
    /// Sources in the transactional store deliver values, which the planner treats as JSON records.
    mutating func sourceFormat(of source: ConnectorCall, fallback: Constant?) -> RecordFormat {
        guard !source.isStoreSource else { return .json }
        let format = self.format(of: source, fallback: fallback, standard: source.hasDelimiter ? .text : .json)
        if !source.traits.isDisjoint(with: [.unbounded, .messages]), case .csv(let dialect) = format,
            dialect.types == .inferred
        {
            let example = dialect.hasHeader ? ":price" : ":column2"
            let reason =
                "cannot be inferred from a topic or a file read with :follow, because its records arrive one at a time"
            self.refuse("types", of: source, reason, help: "specify the types, as in :types {\(example) 'float}")
        }
        // The planner assumes that a record of text is a string, but a tombstone is nil. Messages decode alike in both.
        return source.hasTombstones && format == .text ? .bytes : self.delimited(format, of: source)
    }
}

extension ConnectorCall {
    fileprivate var isStoreSink: Bool { StoreConnector(rawValue: self.name)?.isSink == true }

    /// Whether the call reads from the transactional store.
    ///
    /// A third-party connector may also be named `changes`, but it cannot take a map as its argument.
    var isStoreSource: Bool {
        if case .connector? = self.arguments.first { return self.name == StoreConnector.changes.rawValue }
        return self.name == StoreConnector.queue.rawValue
    }
}
