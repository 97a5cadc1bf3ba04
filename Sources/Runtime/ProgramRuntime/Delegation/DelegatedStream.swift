internal import CoreTypes
internal import Engine
internal import Environment
internal import FluentSyntax
internal import JobExecution
internal import JobPlan
internal import JobsCore
internal import Locks
internal import Platform

/// A stream that runs in a cluster job's worker process, on behalf of top-level program code that runs in this process.
final class DelegatedStream: JobDriver {
    let id: JobID
    private let name: String
    private let streams: DelegatedStreams
    private let ticket: DelegatedStreams.Ticket
    private let started = SystemMonotonicClock().now
    private let state = Mutex(JobState.running)

    init(id: JobID, name: String, streams: DelegatedStreams, ticket: DelegatedStreams.Ticket) {
        self.id = id
        self.name = name
        self.streams = streams
        self.ticket = ticket
    }

    func run() -> JobSummary {
        let job = self.ticket.wait()?.jobs.last { $0.name == self.name }
        let state = job.flatMap { JobState(rawValue: $0.state) } ?? .cancelled
        self.state.withLock { $0 = state }
        return JobSummary(
            id: self.id,
            name: self.name,
            state: state,
            failure: job?.failure ?? "",
            input: job?.input ?? "",
            output: job?.output ?? "",
            inputBytes: job?.inputBytes ?? 0,
            inputRecords: job?.inputRecords ?? 0,
            outputRecords: job?.outputRecords ?? 0,
            outputBytes: job?.outputBytes ?? 0,
            rejectedRecords: job?.rejectedRecords ?? 0,
            rejectedExamples: job?.rejectedExamples ?? [],
            elapsed: self.elapsed
        )
    }

    func snapshot() -> JobSnapshot {
        JobSnapshot(id: self.id, name: self.name, state: self.state.withLock { $0 }, elapsed: self.elapsed)
    }

    func cancel() { self.streams.cancel(self.ticket) }

    private var elapsed: Duration { SystemMonotonicClock().now - self.started }
}

extension ProgramContext {
    /// Delegates a stream to the job's worker process.
    func delegate(
        _ stream: StreamDefinition,
        to streams: DelegatedStreams,
        at range: SourceRange
    ) throws(EvaluationError) -> DelegatedStream {
        let values: [UInt8]
        do { values = try SubmittedJob(.stream(stream), self.lambdaIndex).optionValues } catch {
            throw EvaluationError(.host(message: "\(stream.name) cannot be sent to a worker: \(error)"), at: range)
        }
        guard let ticket = streams.submit(stream.name, optionValues: values) else {
            throw EvaluationError(.host(message: "cannot submit \(stream.name): it is already running"), at: range)
        }
        let id = JobID(rawValue: "job-\(self.uuid().prefix(8))")
        return DelegatedStream(id: id, name: stream.name, streams: streams, ticket: ticket)
    }
}
