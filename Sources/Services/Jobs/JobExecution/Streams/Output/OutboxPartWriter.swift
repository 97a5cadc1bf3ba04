internal import ConnectorKit
internal import Environment
internal import JobsCore
internal import Platform
internal import Storage
private import Synchronization
internal import WorkerService

/// One of the further writers of an exactly-once sink, which delivers or stages its part of each checkpoint.
///
/// It runs in a worker, or in a manager that finishes the delivery of an earlier run. Each call makes one attempt, which
/// the manager repeats if necessary.
///
/// Isolation: any thread. The calls run in order on a dedicated thread.
final class OutboxPartWriter: Sendable {
    private let writer: Int
    private let files: WorkerFiles
    private let scratch: any ScratchDirectory
    private let delivery: OutboxDelivery
    private let caller: ConnectorCaller
    private let thread: WorkThread

    init(
        _ writer: Int,
        of sink: any ExactlyOnceSink,
        named name: WrittenOutput.Sink,
        _ plan: SinkPlan.Outbox,
        files: WorkerFiles,
        scratchDirectory: String,
        warn: @escaping @Sendable (String) -> Void
    ) throws(ConnectorError) {
        (self.writer, self.files, self.caller) = (writer, files, ConnectorCaller(warn: warn) { false })
        do {
            self.scratch = try LocalScratchSpace().makeDirectory(in: scratchDirectory)
            self.thread = try WorkThread(name: "weir-deliver")
        } catch {
            throw ConnectorError(.external, retry: .never, "\(error)")
        }
        let id = "\(plan.identity)-\(writer)"
        self.delivery = OutboxDelivery(
            sink: name,
            delivery: try sink.makeDelivery(DeliveryIdentity(transactionalID: id, markerGroup: id)),
            disk: LocalDisk(),
            directory: self.scratch.path,
            order: OutputOrder(plan, in: self.scratch.path, warn: warn)
        )
    }

    /// Fences the earlier holder of this writer's identity; the first delivery repeats this if it fails.
    func startOpening() {
        self.thread.post { _ = try? self.caller.run { () throws(ConnectorError) in try self.delivery.open() } }
    }

    /// Reads the writer's marker without fencing, and passes it as the receipt.
    func peek(_ answer: @escaping @Sendable (MemberAnswer) -> Void) {
        self.run(answer) { () throws(ConnectorError) in try self.delivery.peek().map { "\($0)" } ?? "" }
    }

    func start(_ order: DeliveryOrder, _ answer: @escaping @Sendable (MemberAnswer) -> Void) {
        self.run(answer) { () throws(ConnectorError) in try self.perform(order) }
    }

    private func run(
        _ answer: @escaping @Sendable (MemberAnswer) -> Void,
        _ body: @escaping @Sendable () throws(ConnectorError) -> String
    ) {
        self.thread.post {
            do throws(ConnectorError) {
                let receipt = try self.caller.run(body)
                answer(.delivered(receipt: receipt, disorder: self.delivery.order?.disorder?.measured.greatest ?? 0))
            } catch {
                answer(MemberAnswer(error))
            }
        }
    }

    private func perform(_ order: DeliveryOrder) throws(ConnectorError) -> String {
        guard order.checkpoint > 0 else {
            try self.delivery.renew()
            return ""
        }
        let names = order.tokens.compactMap { DividedFileName($0) }
        guard !names.isEmpty else { return "" }
        defer { for name in names { try? LocalDisk().remove("\(self.scratch.path)/\(name.stem)") } }
        let tokens = try self.files.extract(names, of: order.sink, writer: self.writer, to: self.scratch.path)
        self.delivery.order?.noteSplits(count: order.hasSeveralSplits ? 2 : 1)
        var receipt = ""
        if let ticket = order.ticket {
            receipt = try self.delivery.stage(tokens, ticket: ticket)
        } else {
            try self.delivery.deliverPart(tokens, checkpoint: order.checkpoint, to: names.partitions(of: self.writer))
        }
        Failpoint.partDelivered.reach()
        return receipt
    }

    /// Interrupts the current call, and closes the connections when it has returned.
    func close() {
        self.delivery.abandon()
        self.thread.post { self.delivery.close() }
        self.thread.close()
    }
}

extension OutputOrder {
    /// Creates the order of a worker, whose manager issues the warnings about disorder, or nil if the sink needs none.
    convenience init?(_ plan: SinkPlan.Outbox, in directory: String, warn: @escaping @Sendable (String) -> Void) {
        guard plan.sortBytes > 0 else { return nil }
        let watch = DisorderWatch(inputDelay: 0) { _ in }
        self.init(
            directory: directory,
            memoryBytes: plan.sortBytes,
            onlyMerges: plan.onlyMerges,
            disorder: watch,
            warn: warn
        )
    }
}
