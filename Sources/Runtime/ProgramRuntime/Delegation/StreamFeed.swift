internal import CoreTypes
internal import Engine
internal import FluentSyntax
internal import JobExecution
internal import JobsCore
internal import Locks
internal import Platform
internal import WorkerService

/// The component of a worker process that runs the streams submitted by the program's top-level code, which runs on the
/// job's manager.
///
/// Isolation: ``serve(_:in:)`` blocks the program's thread; ``add(_:)`` may be called from any thread.
final class StreamFeed: Sendable {
    private let requests = Mutex<[StreamRequest]>([])
    private let wakeup = Wakeup()

    /// The link on which the end of a stream is reported.
    let link = Mutex<ProgramLink?>(nil)

    private static let pollMilliseconds: Int64 = 100

    /// The interval at which the batch jobs that the manager has recorded are read, for the next checkpoints.
    private static let ledgerInterval = Duration.seconds(2)

    func add(_ request: StreamRequest) {
        self.requests.withLock { $0.append(request) }
        self.wakeup.signal()
    }

    /// Starts and cancels streams until the program is cancelled.
    func serve(_ program: Program, in context: ProgramContext) {
        var running: [UInt64: RunningJob] = [:]
        var lastNumber: UInt64 = 0
        var readAt = ContinuousClock.Instant.current
        while !context.wasCancelled {
            let requests = self.requests.withLock { exchange(&$0, with: []) }
            if !requests.isEmpty || readAt.duration(to: .current) >= Self.ledgerInterval {
                _ = try? context.options.streaming.batches?.readCatalog()
                readAt = .current
            }
            for request in requests {
                // Requests arrive in order, and a cancellation may arrive after its stream has ended.
                if request.number > lastNumber {
                    lastNumber = request.number
                    running[request.number] = Self.start(request, of: program, in: context)
                }
                if request.isCancelled { running[request.number]?.cancel() }
            }
            // After a failure, the manager starts another worker, which reruns the streams that the failure stopped.
            for (number, job) in running where [.finished, .cancelled].contains(job.state) && !context.wasCancelled {
                let report = ProgramReport()
                report.jobEnded(job.wait())
                running[number] = nil
                let detail = report.text(failure: nil, limit: JobCatalog.detailBytesLimit)
                self.link.withLock { $0 }?.send(.streamEnded(number, detail: detail))
            }
            self.wakeup.wait(milliseconds: Self.pollMilliseconds)
        }
    }

    /// Starts a stream.
    ///
    /// If it cannot be started, it is reported as failed.
    private static func start(_ request: StreamRequest, of program: Program, in context: ProgramContext) -> RunningJob?
    {
        var failure = "the stream has no name"
        do {
            if let job = SubmittedJob(request.name, optionValues: request.optionValues) {
                let definition = try job.definition(in: program, parameters: context.options.parameters)
                return try context.start(definition, at: definition.range)
            }
        } catch let error as EvaluationError {
            let diagnostic = Diagnostic(.error, error.code.name, error.code.message, at: error.range)
            failure = DiagnosticRenderer(source: context.source).text(diagnostic)
        } catch {
            failure = (error as? WorkerRefusal)?.reason ?? "\(error)"
        }
        let id = JobID(rawValue: request.name)
        context.observer.jobEnded(
            JobSummary(
                id: id,
                name: request.name,
                state: .failed,
                failure: failure,
                input: "",
                output: "",
                elapsed: .zero
            )
        )
        return nil
    }
}
