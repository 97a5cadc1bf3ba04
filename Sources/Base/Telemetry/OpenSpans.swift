internal import CoreTypes
internal import Tracing

/// The unfinished spans of another process, which its supervisor ends if the process is lost.
package struct OpenSpans: Sendable {
    private var spans: [UInt64: RecordedSpan] = [:]

    /// The maximum number of spans to track.
    ///
    /// Further spans stay open if the process is lost.
    private static let limit = 4_096

    package init() {}

    package mutating func note(_ span: RecordedSpan) {
        if span.endedAt != nil {
            self.spans[span.context.span] = nil
        } else if self.spans.count < Self.limit {
            self.spans[span.context.span] = span
        }
    }

    /// Ends all the spans now with the given failure, and returns them.
    package mutating func end(failure: String) -> [RecordedSpan] {
        defer { self.spans = [:] }
        let now = SpanClock.now
        return self.spans.values.map { span in
            var span = span
            span.endedAt = max(now, span.startedAt)
            span.failure = failure
            return span
        }
    }
}
