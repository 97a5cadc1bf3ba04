internal import ConnectorKit
internal import Engine
internal import JobsCore
internal import Locks
internal import Platform
internal import WorkerService

/// The calls that publish a stream's output.
extension StreamRunner {
    func commit(_ outputs: [WrittenOutput]) throws(ConnectorError) {
        for (name, sink) in self.sinks {
            let tokens = outputs.filter { $0.sink == name }.map(\.token)
            if !tokens.isEmpty {
                try self.call(name, sink) { () throws(ConnectorError) in try sink.commitEpoch(tokens) }
            }
        }
    }

    func endSinks() throws(ConnectorError) {
        for (name, sink) in self.sinks {
            try self.call(name, sink) { () throws(ConnectorError) in try sink.endStream() }
        }
    }

    func abortSinks() {
        for (name, sink) in self.sinks { try? self.call(name, sink) { sink.abortStream() } }
    }

    /// Calls a sink, on another thread if it commits over the network.
    ///
    /// Meanwhile, the stream keeps processing records, reports its status and can be stopped, but takes no checkpoint.
    private func call(
        _ name: WrittenOutput.Sink,
        _ sink: any StreamSink,
        _ body: @escaping @Sendable () throws(ConnectorError) -> Void
    ) throws(ConnectorError) {
        guard sink.capabilities.probe != nil, !sink.showsAtOnce else { return try body() }
        let (job, done) = (self.job, Wakeup())
        let caller = job.caller { job.state.withLock { $0.failure != nil } }
        let call = BackgroundCall("weir-commit", wakeup: done) { () throws(ConnectorError) in try caller.run(body) }
        let (start, subtaskCount) = (job.now, job.subtaskCount)
        var (probes, statusAt) = (SinkProbes(), start)
        defer { job.state.withLock { $0.checkpoints.deliveringSince = nil } }
        while true {
            done.wait(milliseconds: Self.tickMilliseconds)
            if let result = call.result { return try result.get() }
            let (isRunning, isStopping) = job.state.withLock { state in
                state.checkpoints.deliveringSince = start
                return (state.phase == .running && state.ended < subtaskCount, state.isStopping)
            }
            if isRunning { self.post(.tick(job.now)) }
            // Output that is drained without checkpoints cannot be written later, so it uses the full timeout.
            if isStopping, job.options.store != nil || !job.options.drains { try probes.check(job) { $0 == name } }
            guard job.now - statusAt >= Self.statusMilliseconds else { continue }
            statusAt = job.now
            job.sample()
            job.writeStatus()
        }
    }
}
