package import CoreTypes

/// The parent of the spans of a unit of work, which is a span started in this process or in another.
package struct SpanParent: Sendable {
    package let recorder: SpanRecorder
    package let context: TraceContext

    package init(_ context: TraceContext, recorder: SpanRecorder) {
        self.context = context
        self.recorder = recorder
    }

    package func begin(_ name: String, _ attributes: [String: RecordedSpan.Value] = [:]) -> OpenSpan {
        self.recorder.begin(name, under: self.context, attributes)
    }
}
