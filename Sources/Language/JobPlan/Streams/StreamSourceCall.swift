package import FluentSyntax

/// One source of a stream, which is either its only source or a member of a `union`.
package struct StreamSourceCall: Sendable {
    /// The name of the source, or an empty string if it has none.
    ///
    /// The name is `eu` in `(union … :eu SOURCE)`, and `eu:cards` if that source is itself a union with the member
    /// `:cards`.
    package let name: String

    /// The source call, which is never a union.
    package let call: ConnectorCall
}

extension StreamDefinition {
    /// The sources of the stream, in program order.
    package var sources: [StreamSourceCall] { StreamSourceCall.parts(of: self.input) }

    /// Returns the format and event-time options for the source at the given index in ``sources``.
    package func settings(ofPart part: Int) -> Settings {
        self.dataflow?.sources.first { $0.parts.contains(part) }?.settings ?? self.settings
    }
}

extension StreamSourceCall {
    /// The name of the call that combines several sources into one.
    static let union = "union"

    /// The maximum number of sources of one stream.
    static let countLimit = 256

    /// Flattens nested unions into a list of individual sources.
    ///
    /// Elements of a union that are not sources are omitted.
    static func parts(of call: ConnectorCall, name: String = "") -> [StreamSourceCall] {
        guard call.name == Self.union else { return [StreamSourceCall(name: name, call: call)] }
        let plain = call.arguments.compactMap(\.call).flatMap { Self.parts(of: $0, name: name) }
        let named = call.options.flatMap { option in
            let path = name.isEmpty ? option.name : "\(name):\(option.name)"
            return option.value.call.map { Self.parts(of: $0, name: path) } ?? []
        }
        return plain + named
    }
}

extension JobOptionReader {
    /// Returns the record format, which must be the same for all sources of a stream.
    mutating func streamFormat(of input: ConnectorCall) -> RecordFormat {
        let fallback = self.values["format"]
        guard input.name == StreamSourceCall.union else {
            return self.sourceFormat(of: input, fallback: fallback)
        }
        self.checkUnion(input)
        let parts = StreamSourceCall.parts(of: input)
        if parts.count > StreamSourceCall.countLimit {
            self.reportUnion(
                "the stream reads \(parts.count) sources, but at most \(StreamSourceCall.countLimit) are allowed",
                input
            )
        }
        let formats = parts.map { self.sourceFormat(of: $0.call, fallback: fallback) }
        guard let first = formats.first else { return .json }
        if let other = formats.first(where: { $0 != first }) {
            let names = "one has \(first.name), another \(other.name)"
            self.reportUnion("all sources of a union must have the same format, but \(names)", input)
        }
        return first
    }

    /// Reports the elements of a union that are not sources.
    private mutating func checkUnion(_ union: ConnectorCall) {
        for value in union.arguments + union.options.map(\.value) {
            guard let call = value.call else {
                self.reportUnion("each member of a union must be a source, got \(value.typeName)", union)
                continue
            }
            if call.name == StreamSourceCall.union { self.checkUnion(call) }
        }
    }

    private mutating func reportUnion(_ message: String, _ union: ConnectorCall) {
        let help = "write (union (kafka-topic \"clicks\") (distributed-files \"clicks/*.json\"))"
        self.problems.append(Diagnostic(.error, "option-value", message, help: help, at: union.range))
    }
}

extension Constant {
    /// The constant as a source or sink call, or nil if it is not one.
    fileprivate var call: ConnectorCall? {
        guard case .connector(let call) = self, StreamSetting(rawValue: call.name) == nil else { return nil }
        return call
    }
}
