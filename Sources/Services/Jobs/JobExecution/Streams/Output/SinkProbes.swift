internal import ConnectorKit
internal import WorkerService

/// The check that finds the unreachable ones among the sinks for which a stream is waiting.
///
/// A slow sink answers the probe, so the stream keeps waiting for it. The check does not depend on the writers, which
/// may run in other processes.
struct SinkProbes {
    /// The time for which the stream waits for a sink before each probe, and the timeout of a probe.
    private static let pauseMilliseconds: Int64 = 2_000
    private static let timeout = Duration.seconds(8)

    private var waits: [WrittenOutput.Sink: (since: Int64, probe: BackgroundCall<Void>?)] = [:]

    /// The sinks whose last probe has failed, for as long as the stream waits for them.
    private var outages: [WrittenOutput.Sink: (summary: String, cause: String)] = [:]

    var outage: (summary: String, cause: String)? { self.outages.values.min { $0.summary < $1.summary } }

    /// Ends a stopping stream with an error if a sink did not respond while the stream was waiting for it.
    mutating func check(_ job: StreamJob, isAwaited: (WrittenOutput.Sink) -> Bool) throws(ConnectorError) {
        self.poll(job, isAwaited: isAwaited)
        guard let (summary, cause) = self.outage else { return }
        let rest = job.options.store == nil ? "is lost" : "is written when the stream resumes"
        let message = "the stream was stopped while \(summary) was unreachable, and its pending output \(rest): "
        throw ConnectorError(.external, retry: .never, message + cause)
    }

    mutating func poll(_ job: StreamJob, isAwaited: (WrittenOutput.Sink) -> Bool) {
        for (name, sink) in job.endpoints.sinks {
            guard isAwaited(name), let probe = sink.capabilities.probe else {
                self.waits[name] = nil
                self.outages[name] = nil
                continue
            }
            var wait = self.waits[name] ?? (job.now, nil)
            if wait.probe == nil, job.now - wait.since >= Self.pauseMilliseconds {
                wait.probe = BackgroundCall("weir-probe", wakeup: job.wakeup) { () throws(ConnectorError) in
                    try probe(Self.timeout)
                }
            }
            let result = wait.probe?.result
            self.waits[name] = result == nil ? wait : nil
            if case .failure(let error) = result, error.retry != .never {
                self.outages[name] = (sink.summary, error.message)
            } else if result != nil {
                self.outages[name] = nil
            }
        }
    }
}
