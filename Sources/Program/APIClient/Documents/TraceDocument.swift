package import CoreTypes
package import Telemetry

/// What a node answers of the trace of a job.
package struct TraceDocument: Codable, Sendable {
    package struct Span: Codable, Sendable {
        package let id: String

        /// Nil where it is the first.
        package let parent: String?
        package let name: String

        /// The process that it ran in.
        package let place: String

        /// Microseconds since 1970, UTC.
        package let start: UInt64

        /// Nil while it isn't over.
        package let end: UInt64?
        package let attributes: [String: String]
        package let failure: String?

        init(_ span: RecordedSpan) {
            self.id = span.context.spanText
            self.parent = span.parent == 0 ? nil : span.parent.hexadecimal(digitCount: 16)
            self.name = span.name
            self.place = span.place
            self.start = span.startedAt / 1_000
            self.end = span.endedAt.map { $0 / 1_000 }
            self.attributes = span.attributes.mapValues { value in
                switch value {
                case .number(let number): "\(number)"
                case .text(let text): text
                }
            }
            self.failure = span.failure
        }
    }

    /// By which a collector knows it.
    package let trace: String

    /// In the order of their beginnings.
    package let spans: [Span]

    package init(whole trace: TraceContext.TraceID, _ spans: [RecordedSpan]) {
        self.trace = trace.text
        self.spans = spans.map { Span($0) }
    }

    /// Of all that belongs to the trace, what is a part of `root`: a client may have had other things done in it.
    package init(_ root: TraceContext, _ spans: [RecordedSpan]) {
        self.trace = root.trace.text
        var parts: Set<UInt64> = [root.span]
        var count = 0
        // Clocks differ: a part may seem to begin before the whole.
        while parts.count > count {
            count = parts.count
            for span in spans where parts.contains(span.parent) { parts.insert(span.context.span) }
        }
        self.spans = spans.filter { parts.contains($0.context.span) }.map { Span($0) }
    }
}
