package import ConnectorKit
package import CoreTypes
package import Engine
package import FluentSyntax
package import JobsCore
package import Telemetry
package import WorkerService

/// What all incarnations of a stream share, from which both languages create its ``StreamJob``.
package struct StreamLaunch: Sendable {
    private let id: JobID
    private let source: SourceFile
    private let streaming: StreamingOptions
    private let settings: RunSettings
    private let observer: any RunObserver
    private let trace: SpanParent?
    private var identity: StreamIdentity = StreamIdentity()
    private var parameterHash: UInt64 = 0

    package init(
        _ id: JobID,
        _ source: SourceFile,
        _ streaming: StreamingOptions,
        _ settings: RunSettings,
        _ observer: any RunObserver,
        _ trace: SpanParent?
    ) {
        (self.id, self.source, self.streaming) = (id, source, streaming)
        (self.settings, self.observer, self.trace) = (settings, observer, trace)
    }

    /// Returns the launch of the stream with the given sources and sinks.
    package func identified(by calls: StreamCalls, parameters: [String: String]) -> StreamLaunch {
        var launch: StreamLaunch = self
        launch.identity = calls.identity(parameters: parameters)
        launch.parameterHash = RunOrigin.hash(of: parameters)
        return launch
    }

    /// Creates one incarnation, for which `adjust` sets the options that only one language has.
    package func job(
        _ stream: CompiledStream,
        _ endpoints: StreamEndpoints,
        _ distribution: StreamDistribution?,
        incarnation: Int,
        adjust: (inout StreamOptions) -> Void
    ) throws(ConnectorError) -> StreamJob {
        let (name, observer) = (stream.name, self.observer)
        var options = try self.streaming.options(of: name, self.settings, incarnation: incarnation)
        options.warn = { observer.log(.warning, "stream \(name): \($0)") }
        options.inform = { observer.log(.info, "stream \(name) \($0)") }
        options.warnOfWrongResults = { observer.warnOfWrongResults("stream \(name): \($0)") }
        options.sampled = self.streaming.sampled
        (options.identity, options.parameterHash) = (self.identity, self.parameterHash)
        adjust(&options)
        var distribution = distribution
        distribution?.settings.incarnation = incarnation
        return StreamJob(
            id: self.id,
            stream: stream,
            endpoints: endpoints,
            source: self.source,
            options: options,
            distribution: distribution,
            trace: self.trace
        )
    }
}
