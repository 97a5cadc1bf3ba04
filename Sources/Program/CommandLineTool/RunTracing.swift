import APIClient
import ControlAPI
import CoreTypes
import Platform
import Telemetry

/// The span of `weir run`, for a collector that the environment names.
///
/// It ends, and the last spans are sent, when nobody holds this any more.
final class RunTracing {
    private let exporter: TraceExporter
    private let span: OpenSpan
    private let recorder: SpanRecorder

    /// - Returns: Nil where no collector is named.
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

    /// Where the spans of jobs belong.
    var parent: SpanParent { SpanParent(self.span.traceContext, recorder: self.recorder) }

    deinit {
        self.span.end()
        self.exporter.close()
    }
}
