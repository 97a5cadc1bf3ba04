internal import CoreTypes
internal import Engine
internal import FluentSyntax
internal import JobExecution
internal import Locks

/// A stream that optimistically assumes time-ordered input, and reruns without that assumption if a record is out of
/// order.
final class ReorderedStream: JobDriver {
    private struct State {
        var job: StreamJob
        var isCancelled = false
    }

    private let note: @Sendable (String) -> Void
    private let makeAgain: @Sendable () throws(EvaluationError) -> StreamJob
    private let state: Mutex<State>
    let id: JobID

    /// The note that is added to the job summary if the stream had to be rerun.
    static let summaryNote =
        "the input is not ordered by time, so it was read again and windows were kept open until the end of the input"

    /// Creates the stream.
    ///
    /// - Parameters:
    ///   - first: The first run, which delivers no output until it has read all input.
    ///   - note: A function that receives messages for the user.
    ///   - makeAgain: A function that creates the second run, in which no record is late.
    init(
        _ first: StreamJob,
        note: @escaping @Sendable (String) -> Void,
        makeAgain: @escaping @Sendable () throws(EvaluationError) -> StreamJob
    ) {
        self.id = first.id
        self.note = note
        self.makeAgain = makeAgain
        self.state = Mutex(State(job: first))
    }

    func run() -> JobSummary {
        let first = self.state.withLock { $0.job }
        let summary = first.run()
        guard let record = first.disorder, self.state.withLock({ !$0.isCancelled }) else { return summary }
        self.note(
            "the input is not ordered by time: the record with time \(Timestamp.text(record.time)) at "
                + "\(record.place.resource), offset \(record.place.offset), arrived after its windows had closed. The "
                + "input is read again, and windows are kept open until its end; to get results earlier, use "
                + ":watermark to specify how late records may be"
        )
        let next: StreamJob
        do {
            next = try self.makeAgain()
        } catch {
            self.note("cannot restart the stream: \(error)")
            return summary
        }
        let isCancelled = self.state.withLock { state in
            state.job = next
            return state.isCancelled
        }
        if isCancelled { next.cancel() }
        return next.run()
    }

    func snapshot() -> JobSnapshot { self.state.withLock { $0.job }.snapshot() }

    func cancel() {
        let job = self.state.withLock { state in
            state.isCancelled = true
            return state.job
        }
        job.cancel()
    }
}
