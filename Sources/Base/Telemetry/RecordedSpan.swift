package import CoreTypes
package import WireFormat

/// A unit of work in a trace, with its name, location and duration.
package struct RecordedSpan: Hashable, Sendable {
    /// The kind of a span, numbered as in OTLP.
    package enum Kind: UInt8, Hashable, Sendable {
        case `internal` = 1
        case server, client, producer, consumer
    }

    /// The value of a span attribute.
    ///
    /// Attribute names follow OpenTelemetry's conventions or start with `weir.`.
    package enum Value: Hashable, Sendable {
        case number(Int64)
        case text(String)
    }

    package let context: TraceContext

    /// The ID of the parent span, or 0 if there is none.
    package let parent: UInt64
    package let kind: Kind

    /// The human-readable name of the process in which the span ran.
    package let place: String
    package var name: String

    /// The start time in nanoseconds since 1970 (UTC).
    ///
    /// `endedAt` uses the same unit, and is nil until the span ends.
    package let startedAt: UInt64
    package var endedAt: UInt64?

    package var attributes: [String: Value] = [:]

    /// The cause of the span's failure, or nil if it did not fail.
    package var failure: String?

    /// The length in bytes above which strings are truncated.
    private static let textBytesLimit = 300

    package init(
        context: TraceContext,
        parent: UInt64,
        kind: Kind,
        place: String,
        name: String,
        startedAt: UInt64
    ) {
        self.context = context
        self.parent = parent
        self.kind = kind
        self.place = place
        self.name = Self.short(name)
        self.startedAt = startedAt
    }

    /// Truncates a string that exceeds the limit.
    ///
    /// A character that is cut in half becomes a replacement character.
    static func short(_ text: String) -> String {
        guard text.utf8.count > self.textBytesLimit else { return text }
        return String(decoding: text.utf8.prefix(self.textBytesLimit - 8), as: UTF8.self) + " …"
    }
}

extension RecordedSpan {
    package func write(to writer: inout MessageWriter) {
        self.context.write(to: &writer)
        writer.write(self.parent)
        writer.write(self.kind.rawValue)
        writer.write(self.place)
        writer.write(self.name)
        writer.write(self.startedAt)
        writer.write(self.endedAt) { time, writer in writer.write(time) }
        writer.write(self.attributes.sorted { $0.key < $1.key }) { attribute, writer in
            writer.write(attribute.key)
            switch attribute.value {
            case .number(let number):
                writer.write(true)
                writer.write(number)
            case .text(let text):
                writer.write(false)
                writer.write(text)
            }
        }
        writer.write(self.failure) { text, writer in writer.write(text) }
    }

    package init(from reader: inout MessageReader) throws(MessageError) {
        let context = try TraceContext(from: &reader)
        let parent = try reader.read(UInt64.self)
        guard let kind = Kind(rawValue: try reader.read()) else {
            throw .invalid("the kind of a span", offset: reader.position - 1)
        }
        let (place, name) = (try reader.readText(), try reader.readText())
        self.init(
            context: context,
            parent: parent,
            kind: kind,
            place: place,
            name: name,
            startedAt: try reader.read()
        )
        self.endedAt = try reader.readOptional { reader throws(MessageError) in try reader.read() }
        let attributes = try reader.readArray { reader throws(MessageError) in
            let name = try reader.readText()
            return (name, try reader.readFlag() ? Value.number(try reader.read()) : .text(try reader.readText()))
        }
        self.attributes = Dictionary(attributes) { $1 }
        self.failure = try reader.readOptional { reader throws(MessageError) in try reader.readText() }
    }
}

extension TraceContext {
    package func write(to writer: inout MessageWriter) {
        writer.write(self.trace.high)
        writer.write(self.trace.low)
        writer.write(self.span)
        writer.write(self.isSampled)
    }

    package init(from reader: inout MessageReader) throws(MessageError) {
        let offset = reader.position
        let (high, low, span) = (
            try reader.read(UInt64.self), try reader.read(UInt64.self), try reader.read(UInt64.self)
        )
        let isSampled = try reader.readFlag()
        guard let trace = TraceID(high: high, low: low),
            let context = TraceContext(trace: trace, span: span, isSampled: isSampled)
        else { throw .invalid("a trace or span ID", offset: offset) }
        self = context
    }
}
