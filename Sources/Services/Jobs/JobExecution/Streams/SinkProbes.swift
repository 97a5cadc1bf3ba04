internal import ConnectorKit
internal import WorkerService

/// The check that ends a stopping stream if it is waiting for a sink that cannot be reached.
///
/// A slow sink answers the probe, so the stream keeps waiting for it. The check does not depend on the writers, which
/// may run in other processes.
struct SinkProbes {
    /// The time for which the stream waits for a sink before each probe, and the timeout of a probe.
    private static let pauseMilliseconds: Int64 = 2_000
    private static let timeout = Duration.seconds(8)

    private var waits: [WrittenOutput.Sink: (since: Int64, probe: BackgroundCall<Void>?)] = [:]

    /// Throws if a sink did not respond while the stream was waiting for it.
    mutating func check(_ job: StreamJob, isAwaited: (WrittenOutput.Sink) -> Bool) throws(ConnectorError) {
        for (name, sink) in job.endpoints.sinks {
            guard let sink = sink.remote, isAwaited(name) else {
                self.waits[name] = nil
                continue
            }
            var wait = self.waits[name] ?? (job.now, nil)
            if wait.probe == nil, job.now - wait.since >= Self.pauseMilliseconds {
                wait.probe = BackgroundCall("weir-probe", wakeup: job.wakeup) { () throws(ConnectorError) in
                    try sink.probe(within: Self.timeout)
                }
            }
            let result = wait.probe?.result
            self.waits[name] = result == nil ? wait : nil
            guard case .failure(let error) = result, error.retry != .never else { continue }
            let rest = job.options.store == nil ? "is lost" : "is written when the stream resumes"
            let message =
                "the stream was stopped while \(sink.summary) was unreachable, and its pending output \(rest): "
            throw ConnectorError(.external, retry: .never, message + error.message)
        }
    }
}
