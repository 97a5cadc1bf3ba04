package import ConnectorKit
private import Locks
internal import Platform
package import Storage
package import WorkerService

/// The sinks that a worker of a stream writes itself, following the plans of the stream's manager.
///
/// Isolation: any thread.
package final class WorkerSinks: WorkerOutput {
    package typealias Open = @Sendable (WrittenOutput.Sink) throws(ConnectorError) -> (any StreamSink)?

    private struct Joined {
        var order: OutputOrder?
        var watch: DisorderWatch?
        var division: OutboxDivision?
        var writer: OutboxPartWriter?
        var disk: RetryingDisk?
        var cutter: OutputCutter?
    }

    private let open: Open
    private let scratchDirectory: String
    private let joined = Mutex<[WrittenOutput.Sink: Joined]>([:])

    /// Whether the stream has been asked to stop, or nil if its output is no longer needed.
    private let isStopping = Mutex<Bool?>(false)

    /// The reason why each sink could not be joined.
    private let problems = Mutex<[WrittenOutput.Sink: ConnectorError]>([:])

    /// Creates the sinks; `open` creates an instance of a sink without preparing it.
    package init(scratchDirectory: String, open: @escaping Open) {
        (self.scratchDirectory, self.open) = (scratchDirectory, open)
    }

    package func join(_ plan: SinkPlan, _ context: WorkerOutputContext) -> (any StreamSink)? {
        do throws(ConnectorError) {
            let caller = ConnectorCaller(warn: context.warn, warnOfLoss: context.warnOfLoss) { false }
            return try caller.run { () throws(ConnectorError) in
                try self.open(plan.sink).flatMap { sink throws(ConnectorError) in try self.join(sink, plan, context) }
            }
        } catch {
            self.problems.withLock { $0[plan.sink] = error }
            context.warn(
                "a worker sends its output through the stream's manager, because it cannot write it: \(error.message)"
            )
            return nil
        }
    }

    private func join(
        _ sink: any StreamSink,
        _ plan: SinkPlan,
        _ context: WorkerOutputContext
    ) throws(ConnectorError) -> (any StreamSink)? {
        if var transcoding = sink.capabilities.variants.transcoding {
            guard let base = try self.join(transcoding.base, plan, context) else { return nil }
            transcoding.base = base
            return transcoding
        }
        if let outbox = plan.outbox { return try self.outbox(before: sink, plan, outbox, context) }
        guard try sink.capabilities.sharing?.join(plan.ticket, context.manager) == true else { return nil }
        guard plan.isWatched else { return sink }
        let watch = DisorderWatch(inputDelay: 0) { _ in }
        self.joined.withLock { $0[plan.sink] = Joined(watch: watch) }
        return WatchedSink(base: sink, watch: watch)
    }

    private func outbox(
        before sink: any StreamSink,
        _ plan: SinkPlan,
        _ outbox: SinkPlan.Outbox,
        _ context: WorkerOutputContext
    ) throws(ConnectorError) -> (any StreamSink)? {
        let partitioning = outbox.partitionCount > 0 ? sink.capabilities.partitioning : nil
        guard let base = sink as? any ExactlyOnceSink, let files = context.files else { return nil }
        if partitioning == nil, try sink.capabilities.staging?.reaches(plan.ticket) != true { return nil }
        let division = OutboxDivision(plan.sink, files, partitioning: partitioning, workerCount: outbox.writerCount)
        (division.partitionCount, division.lastNumber) = (outbox.partitionCount, context.lastNumber)
        let writer = try OutboxPartWriter(
            files.index,
            of: base,
            named: plan.sink,
            outbox,
            files: files,
            scratchDirectory: self.scratchDirectory,
            warn: context.warn
        )
        if files.index < min(outbox.writerCount, outbox.partitionCount) { writer.startOpening() }
        let order = OutputOrder(outbox, in: self.scratchDirectory, warn: context.warn)
        let disk = RetryingDisk(LocalDisk()) { [weak self] in self?.isStopping.withLock { $0 } }
        let cutter = OutputCutter(
            directory: files.outbox(of: plan.sink),
            division: division,
            memoryBytes: outbox.sortBytes
        )
        self.joined.withLock {
            $0[plan.sink] = Joined(order: order, division: division, writer: writer, disk: disk, cutter: cutter)
        }
        return OutboxSink(base, disk: disk, directory: files.outbox(of: plan.sink), order: order, division: division)
    }

    package func deliver(_ order: DeliveryOrder, _ answer: @escaping @Sendable (MemberAnswer) -> Void) {
        guard let joined = self.joined.withLock({ $0[order.sink] }), let writer = joined.writer else {
            return answer(MemberAnswer(self.absence(of: order.sink)))
        }
        if order.partitionCount > 0 { joined.division?.partitionCount = order.partitionCount }
        writer.start(order, answer)
    }

    package func cut(_ order: CutOrder, store: any BlobStore, restored: (any BlobStore)?) -> MemberAnswer {
        do {
            guard let cutter = self.joined.withLock({ $0[order.sink]?.cutter }) else {
                throw self.absence(of: order.sink)
            }
            return .written(Array(try cutter.perform(order, store: store, restored: restored).text.utf8), nil)
        } catch {
            return MemberAnswer(ConnectorError(cutting: error))
        }
    }

    private func absence(of sink: WrittenOutput.Sink) -> ConnectorError {
        let reason = self.problems.withLock { $0[sink]?.message } ?? "it does not have that sink"
        return ConnectorError(.external, retry: .never, "a worker cannot deliver its output: \(reason)")
    }

    package func takeSpans() -> [(sink: WrittenOutput.Sink, span: OutputSpan)] {
        self.joined.withLock { $0 }.flatMap { sink, joined in
            var (span, blocked): (OutputSpan?, OutputSpan?)
            if let hindrance = joined.disk?.hindrance {
                blocked = OutputSpan()
                blocked?.hindrance = "worker \(joined.division?.files.index ?? 0): \(hindrance)"
            }
            joined.watch?.update { span = $0.takeSpan() }
            if let order = joined.order, order.takeNewOutput() {
                span = OutputSpan()
                span?.newest = order.newest
            }
            return [span, blocked].compactMap { $0.map { (sink: sink, span: $0) } }
        }
    }

    package func noteStop(isCancelled: Bool) {
        self.isStopping.withLock { $0 = isCancelled ? nil : $0.map { _ in true } }
    }

    package func close() {
        self.noteStop(isCancelled: true)
        for joined in self.joined.withLock({ exchange(&$0, with: [:]) }).values { joined.writer?.close() }
    }
}
