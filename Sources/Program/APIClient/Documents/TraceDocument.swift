package import CoreTypes
package import Telemetry

/// The JSON representation of a job's trace.
package struct TraceDocument: Codable, Sendable {
    package struct Span: Codable, Sendable {
        package let id: String

        /// The id of the parent span, or nil for the root.
        package let parent: String?
        package let name: String

        /// The process in which the span ran.
        package let place: String

        /// The start time in microseconds since 1970, UTC.
        package let start: UInt64

        /// The end time, or nil while the span is open.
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

    /// The trace id, which a trace collector also uses.
    package let trace: String

    /// The spans in order of start time.
    package let spans: [Span]

    package init(whole trace: TraceContext.TraceID, _ spans: [RecordedSpan]) {
        self.trace = trace.text
        self.spans = spans.map { Span($0) }
    }

    /// Creates a document with only `root` and its descendants, because a client may use the same trace for other
    /// operations.
    package init(_ root: TraceContext, _ spans: [RecordedSpan]) {
        self.trace = root.trace.text
        var parts: Set<UInt64> = [root.span]
        var count = 0
        // Repeat until no more spans are added, because clock skew can make a child appear to start before its parent.
        while parts.count > count {
            count = parts.count
            for span in spans where parts.contains(span.parent) { parts.insert(span.context.span) }
        }
        self.spans = spans.filter { parts.contains($0.context.span) }.map { Span($0) }
    }
}
