package import CoreTypes

/// The parent span under which new spans are started.
///
/// It may belong to this process or to another.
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
