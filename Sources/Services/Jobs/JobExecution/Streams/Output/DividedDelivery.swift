internal import ConnectorKit
internal import JobsCore
private import Locks
internal import Platform
internal import Storage
internal import WorkerService

/// The manager's side of an exactly-once sink whose checkpoints are delivered by several writers.
///
/// The markers of the other writers matter only for the one checkpoint that the manager's has not reached.
///
/// Source: docs/decisions/0178-workers-write-their-own-state-and-output.md
///
/// Isolation: one thread at a time delivers.
final class DividedDelivery: Sendable {
    private struct State {
        /// The calls whose answers are outstanding.
        var round: WriterRound?

        /// The number of partitions that the workers have not been told yet, and the time of the last query.
        var newCount: Int?
        var countedAt = SystemMonotonicClock().now
    }

    let plan: SinkPlan.Outbox

    /// The rule for this run's output, or nil if this process only finishes the delivery of an earlier run.
    let division: OutboxDivision?
    private let base: any ExactlyOnceSink
    private let sink: WrittenOutput.Sink
    private let files: WorkerFiles
    private let members: MemberCalls?
    private let order: OutputOrder?
    private let warn: @Sendable (String) -> Void
    private let state = Mutex(State())

    /// The size below which the manager stages all records itself, so that a small commit adds few files.
    private static let stagingMinimumBytes: Int64 = 8 << 20
    private static let countInterval = Duration.seconds(10)

    /// Creates the delivery, or returns nil if the sink has only one writer.
    init?(
        _ base: any ExactlyOnceSink,
        named sink: WrittenOutput.Sink,
        identity: String,
        order: OutputOrder?,
        of job: StreamJob
    ) {
        let capabilities = base.capabilities
        guard let files = job.files, capabilities.partitioning != nil || capabilities.staging != nil else { return nil }
        (self.base, self.sink, self.files, self.members) = (base, sink, files, job.members)
        (self.order, self.warn) = (order, job.options.warn)
        self.division = job.members.map {
            OutboxDivision(sink, files, partitioning: capabilities.partitioning, workerCount: $0.share.counts.count)
        }
        var plan = SinkPlan.Outbox()
        (plan.identity, plan.writerCount) = (identity, self.division?.writerCount ?? 1)
        (plan.sortBytes, plan.onlyMerges) = (order?.memoryBytes ?? 0, order?.onlyMerges ?? false)
        self.plan = plan
    }

    /// Returns the plan for the workers of this run, if there are any; it may block on the external system.
    func prepare(lastNumber: Int64) throws(ConnectorError) -> SinkPlan? {
        guard let division else { return nil }
        (division.lastNumber, division.partitionCount) = (
            lastNumber,
            try division.partitioning.map { (known) throws(ConnectorError) in max(try known.count(), 1) } ?? 0
        )
        var plan = SinkPlan(self.sink)
        (plan.ticket, plan.outbox) = (try self.base.capabilities.staging?.ticket() ?? "", self.plan)
        plan.outbox?.partitionCount = division.partitionCount
        return plan
    }

    private var liveMembers: MemberCalls? { self.members?.isConnected == true ? self.members : nil }

    // MARK: One attempt

    /// Returns the files that the manager delivers itself, and the orders of the other writers.
    func divide(_ names: [DividedFileName], checkpoint: Int64) -> (own: [DividedFileName], others: [Int: DeliveryOrder])
    {
        let isSmall = names.reduce(0) { $0 &+ $1.byteCount } < Self.stagingMinimumBytes
        if self.base.capabilities.partitioning == nil, isSmall || self.liveMembers == nil { return (names, [:]) }
        var orders: [Int: DeliveryOrder] = [:]
        var empty = DeliveryOrder(sink: self.sink, checkpoint: checkpoint)
        empty.hasSeveralSplits = self.order?.hasSeveralSplits == true
        if let division, let members = self.liveMembers, let count = self.state.withLock({ $0.newCount }) {
            (division.partitionCount, empty.partitionCount) = (count, count)
            for place in members.share.counts.indices { orders[place] = empty }
        }
        for name in names {
            for writer in name.writers { orders[writer, default: empty].tokens.append(name.text) }
        }
        orders[0] = nil
        return (names.filter { $0.writers.contains(0) }, orders)
    }

    /// Copies the manager's records to its outbox, and returns the names of the copies.
    func extract(_ names: [DividedFileName], to directory: String) throws(ConnectorError) -> [String] {
        try self.files.extract(names, of: self.sink, writer: 0, to: directory)
    }

    /// Starts the other writers, or runs them here if the workers have not started.
    func start(_ orders: [Int: DeliveryOrder], ticket: String?, isCancelled: () -> Bool) throws(ConnectorError) {
        // The writers of a failed attempt may still be busy.
        _ = try? self.finish(isCancelled: isCancelled)
        guard let members = self.liveMembers else {
            _ = try self.substitute(orders.keys, isCancelled: isCancelled) { index, writer, answer in
                if let order = orders[index] { writer.start(order, answer) }
            }
            return
        }
        let round = WriterRound(SharedCommit(writers: orders.keys, hasWorkers: true)) { [sink] place in
            var order = orders[place] ?? DeliveryOrder(sink: sink, checkpoint: 0)
            order.ticket = ticket
            return (members.start(.deliver(order), at: place), nil)
        }
        self.state.withLock { ($0.round, $0.newCount) = (round, nil) }
    }

    /// Waits for all writers that have been started, and returns their receipts.
    func finish(isCancelled: () -> Bool) throws(ConnectorError) -> [String] {
        try self.receipts(of: self.state.withLock { $0.round.take() }, isCancelled: isCancelled)
    }

    private func receipts(of round: WriterRound?, isCancelled: () -> Bool) throws(ConnectorError) -> [String] {
        (try round?.finish(isCancelled: isCancelled) ?? []).map { answer in
            guard case .delivered(let receipt, let disorder) = answer else { return "" }
            self.order?.disorder?.update { $0.note(disorder) }
            return receipt
        }
    }

    private func substitute(
        _ writers: some Sequence<Int>,
        isCancelled: () -> Bool,
        _ begin:
            @escaping @Sendable (_ index: Int, OutboxPartWriter, @escaping @Sendable (MemberAnswer) -> Void) -> Void
    ) throws(ConnectorError) -> [String] {
        let round = WriterRound(SharedCommit(writers: writers, hasWorkers: false)) { index in
            let answer = MemberCalls.Pending()
            do throws(ConnectorError) {
                let writer = try OutboxPartWriter(
                    index,
                    of: self.base,
                    named: self.sink,
                    self.plan,
                    files: self.files,
                    scratchDirectory: LocalScratchSpace.standardDirectory,
                    warn: self.warn
                )
                begin(index, writer, answer.give)
                return (answer, writer)
            } catch {
                answer.give(MemberAnswer(error))
                return (answer, nil)
            }
        }
        return try self.receipts(of: round, isCancelled: isCancelled)
    }

    // MARK: Markers and partitions

    /// Returns the newest checkpoint that another writer has delivered, of this run's writers or those of the tokens.
    func newestMarker(besides tokens: [String]) throws(ConnectorError) -> Int64? {
        guard self.base.capabilities.partitioning != nil else { return nil }
        let count = max(self.plan.writerCount, tokens.compactMap { DividedFileName($0)?.writerCount }.max() ?? 1)
        let isCancelled = ConnectorCaller.current?.isCancelled ?? { false }
        return try self.substitute(1..<count, isCancelled: isCancelled) { _, writer, answer in
            writer.peek(answer)
        }
        .compactMap { Int64($0) }.max()
    }

    /// Keeps the markers and the identities of the other writers from expiring.
    func renew(isCancelled: () -> Bool) throws(ConnectorError) {
        guard let division, division.partitioning != nil, self.liveMembers != nil else { return }
        let writers = (1..<min(division.writerCount, division.partitionCount)).map {
            ($0, DeliveryOrder(sink: self.sink, checkpoint: 0))
        }
        let count = self.state.withLock { $0.newCount }
        defer { self.state.withLock { $0.newCount = count } }
        try self.start(Dictionary(writers) { $1 }, ticket: nil, isCancelled: isCancelled)
        _ = try self.finish(isCancelled: isCancelled)
    }

    /// Counts the partitions now and then, which the next delivery announces to the workers.
    func countPartitions() {
        let now = SystemMonotonicClock().now
        guard let division, now - self.state.withLock({ $0.countedAt }) >= Self.countInterval else { return }
        let count = try? division.partitioning?.count()
        self.state.withLock {
            ($0.countedAt, $0.newCount) = (
                now, count ?? 0 > 0 && count != division.partitionCount ? count : $0.newCount
            )
        }
    }
}
