package import FluentSyntax

/// The options that determine the keys, headers, partitions and tombstones of a sink's messages.
package struct MessageOptions: Sendable {
    package enum HeaderValue: Sendable {
        case text([UInt8])
        /// The value of the named record field.
        ///
        /// The header is omitted if the value is nil.
        case field([UInt8])
    }

    package enum KeptHeaders: Hashable, Sendable {
        case nothing
        case all
        case named([[UInt8]])
    }

    /// Whether an output message keeps the key of its source message, instead of using the key of a keyed stage.
    package var keepsKey = false
    package var keptHeaders = KeptHeaders.nothing
    package var headers: [(name: [UInt8], value: HeaderValue)] = []

    /// Whether a nil record is written as a message without a value, also in a format that can represent nil.
    package var writesTombstones = false

    /// Whether a nil record is an error in a format that cannot represent nil.
    package var refusesTombstones: Bool = false

    package var tombstones = TombstoneRule.skip

    /// The field of a record that holds the number of its partition.
    package var partitionField: [UInt8]?

    /// The size of a key that is written as a big-endian integer.
    package var integerKeyBytes: Int?

    package init() {}

    /// Reads the options of a sink.
    ///
    /// `isRekeyed` is true if a keyed stage or a window precedes the sink.
    init(_ sink: ConnectorCall?, isRekeyed: Bool) {
        guard let sink, sink.hasMessages else { return }
        self.keepsKey = if case .boolean(let keeps)? = sink.option("keep-key") { keeps } else { !isRekeyed }
        self.writesTombstones = sink.hasTombstones
        self.refusesTombstones = sink.option("tombstones") == .boolean(false)
        self.partitionField = sink.option("partition-by")?.optionText.map { Array($0.utf8) }
        self.integerKeyBytes = ["int32": 4, "int64": 8][sink.option("key-format")?.optionText ?? ""]
        switch sink.option("keep-headers") {
        case .boolean(true)?: self.keptHeaders = .all
        case .list(let names)?: self.keptHeaders = .named(names.compactMap(\.optionText).map { Array($0.utf8) })
        case let other: if let name = other?.optionText { self.keptHeaders = .named([Array(name.utf8)]) }
        }
        guard case .map(let entries)? = sink.option("headers") else { return }
        self.headers = entries.compactMap { entry in
            guard let name = entry.key.optionText else { return nil }
            if case .keyword(let field) = entry.value { return (Array(name.utf8), .field(Array(field.utf8))) }
            return (Array(name.utf8), .text(Array((entry.value.optionText ?? entry.value.sourceText).utf8)))
        }
    }

    /// Whether the key or headers of the source message are needed.
    package var usesSource: Bool { self.keepsKey || self.keptHeaders != .nothing }

    /// The first option that is set among those that only the results of a stream support.
    var streamOption: String? {
        if self.writesTombstones { return "tombstones" }
        if self.partitionField != nil { return "partition-by" }
        return self.integerKeyBytes == nil ? nil : "key-format"
    }
}

extension ConnectorCall {
    package var hasMessages: Bool { self.traits.contains(.messages) }

    var hasTombstones: Bool { self.hasMessages && self.option("tombstones") == .boolean(true) }
}

extension StreamDefinition {
    /// The message key and header options of the stream's main output.
    package var outputMessages: MessageOptions {
        self.messageOptions(of: self.output, isRekeyed: self.window != nil || self.stages.contains(where: \.isKeyed))
    }

    package func messageOptions(of side: SideOutput) -> MessageOptions {
        self.messageOptions(of: side.sink, isRekeyed: self.dataflow != nil)
    }

    private func messageOptions(of sink: ConnectorCall?, isRekeyed: Bool) -> MessageOptions {
        var options = MessageOptions(sink, isRekeyed: isRekeyed)
        if !self.sources.contains(where: \.call.hasMessages) {
            (options.keepsKey, options.keptHeaders) = (false, .nothing)
        }
        return options
    }
}

extension JobOptionReader {
    /// Reports message key and header options that would have no effect.
    mutating func checkMessageOptions(of stream: StreamDefinition) {
        let joins = stream.stages.contains { if case .join = $0.operation { true } else { false } }
        if let sink = stream.output, stream.window != nil || joins, MessageOptions(sink, isRekeyed: true).usesSource {
            self.reportMessageOption(
                "cannot keep the message key or headers: the result of a \(joins ? "join" : "window") does not come "
                    + "from a single source message",
                help: "remove :keep-key and :keep-headers; use :headers to set headers from constants or result fields",
                at: sink
            )
        }
        self.checkStreamOptions(in: stream.settings)
        for sink in stream.settings.auxiliarySinks {
            let options = MessageOptions(sink, isRekeyed: true)
            guard options.usesSource || !options.headers.isEmpty else { continue }
            self.reportMessageOption(
                "only the output and the side outputs of a stream take :keep-key, :keep-headers and :headers",
                help: "remove the option from this sink",
                at: sink
            )
        }
        for case let sink? in [stream.output] + stream.settings.sides.map(\.sink) where sink.hasMessages {
            guard case .map(let entries)? = sink.option("headers"),
                entries.contains(where: { $0.key.optionText == nil })
            else { continue }
            self.reportMessageOption("the name of a header must be a string", help: "write {\"name\" value}", at: sink)
        }
    }

    private mutating func reportMessageOption(_ message: String, help: String, at sink: ConnectorCall) {
        self.problems.append(Diagnostic(.error, "option-value", message, help: help, at: sink.range))
    }
}

extension JobOptionReader {
    /// Reports the options for tombstones, partitions and keys on a sink that would ignore them.
    mutating func checkStreamOptions(in settings: StreamDefinition.Settings) {
        for sink in settings.auxiliarySinks {
            guard let option = MessageOptions(sink, isRekeyed: true).streamOption else { continue }
            let message: String = "only the output and the side outputs of a stream take this :\(option)"
            self.reportMessageOption(message, help: "remove the option from this sink", at: sink)
        }
    }
}

extension StreamDefinition.Settings {
    /// The sinks of late records, alerts and dead letters.
    fileprivate var auxiliarySinks: [ConnectorCall] {
        let deadLetters: ConnectorCall? = if case .deadLetter(let sink) = self.onError { sink } else { nil }
        return [self.late, self.alerts, deadLetters].compactMap(\.self)
    }
}
