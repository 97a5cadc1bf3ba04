internal import ConnectorKit
internal import JobsCore
internal import Locks
internal import Platform
internal import WorkerService

/// The markers by which one sink remembers that a stream has written it, even after the stream's state is lost.
///
/// Isolation: any thread, one at a time.
final class SinkClaim: Sendable {
    private struct State {
        /// Whether the run has started from the beginning, and must not find the marker of another run.
        var isExclusive: Bool
        var renewal: MarkerRenewal<Int> = MarkerRenewal()
    }

    private let markers: WriterMarkers
    private let inputs: [String]
    private let summary: String
    private let writer: @Sendable () throws(ConnectorError) -> Int64
    private let advice: String
    private let state: Mutex<State>

    /// Returns nil if the sink has no markers, or a new run would repeat nothing in it.
    init?(_ sink: any StreamSink, named name: String, of job: StreamJob, after recovery: StreamRecovery) {
        let (options, inputs) = (job.options, job.options.identity.markers(in: name))
        guard let markers = sink.capabilities.writerMarkers, !inputs.isEmpty else { return nil }
        (self.markers, self.inputs, self.summary) = (markers, inputs, sink.summary)
        let local: Int64 = recovery.identity?.writer ?? options.writer
        self.writer = { () throws(ConnectorError) in
            guard let own = try options.ownJob?.read() else { return local }
            return Self.writer(from: UInt64(truncatingIfNeeded: own.program.submittedAt ?? 0) &* 1_021 &+ own.id)
        }
        self.advice =
            options.ownJob == nil
            ? "resume that run with its --state directory and --resume"
            : "resume its job with --replace or --from, under the stream's original name"
        self.state = Mutex(State(isExclusive: recovery.start.state == nil && !options.startsOver))
    }

    /// Returns a positive number that all sinks can store.
    static func writer(from bits: UInt64) -> Int64 { Int64(bits % (1 << 48)) + 1 }

    /// Throws if the stream starts from the beginning, and another run has written its input to the sink.
    func check() throws(ConnectorError) {
        guard self.state.withLock({ $0.isExclusive }) else { return }
        for input in self.inputs {
            guard let found = try self.markers.writer(input), try found != self.writer() else { continue }
            throw ConnectorError(
                .user,
                retry: .never,
                "cannot start from the beginning: another run has already written the same input to \(self.summary); "
                    + "\(self.advice), or pass --from-start to write it again",
                cause: ResumeRefusal()
            )
        }
    }

    /// Writes the markers, unless that was done so recently that they cannot expire soon.
    func record() throws(ConnectorError) {
        let now: Int64 = SystemMonotonicClock().now.milliseconds
        guard self.state.withLock({ $0.renewal.isDue(0, now: now) }) else { return }
        let writer: Int64 = try self.writer()
        for input in self.inputs { try self.markers.record(input, writer) }
        self.state.withLock { state in
            state.isExclusive = false
            state.renewal.noteMove(of: 0, now: now)
        }
    }

    /// Writes the markers again if that is due, and postpones it after a failure, because no output depends on it.
    func renew() {
        guard (try? self.record()) == nil else { return }
        self.state.withLock { $0.renewal.noteFailure(of: 0, now: SystemMonotonicClock().now.milliseconds) }
    }
}
