import APIClient
import ControlAPI
import CoreTypes
import Platform
import Telemetry

/// The trace span of `weir run`, exported to the collector that the environment specifies.
///
/// When this object is released, the span ends and the remaining spans are sent.
final class RunTracing {
    private let exporter: TraceExporter
    private let span: OpenSpan
    private let recorder: SpanRecorder

    /// Starts the span, or returns nil if no collector is configured.
    init?(_ program: String, _ console: Console, isQuiet: Bool) {
        let log: @Sendable (String) -> Void = { if !isQuiet { console.note("warning: \($0)") } }
        guard let exporter = TraceExporter.start(variable: ProcessEnvironment.value, log: log) else { return nil }
        self.exporter = exporter
        self.recorder = SpanRecorder(place: "weir run", entropy: SystemEntropy()) { [exporter] span in
            if span.endedAt != nil, span.context.isSampled { exporter.add(span) }
        }
        let parent = ProcessEnvironment.value(ServerAddress.traceVariable).flatMap { TraceContext(traceparent: $0) }
        self.span = self.recorder.begin("weir run", under: parent, ["weir.program": .text(program)])
    }

    /// The parent of the jobs' spans.
    var parent: SpanParent { SpanParent(self.span.traceContext, recorder: self.recorder) }

    deinit {
        self.span.end()
        self.exporter.close()
    }
}
