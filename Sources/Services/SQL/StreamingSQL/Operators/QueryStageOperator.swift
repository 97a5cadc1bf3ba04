internal import Columns
internal import ConnectorKit
internal import Engine
internal import Environment
internal import Platform
internal import QueryExecution
internal import RowState
internal import Storage
internal import StreamOperators
internal import StreamQuery
internal import TableKit
internal import WorkerService
internal import Expressions

/// One subtask of a query stage, which consists of an operator followed by its outgoing edges or its destination.
final class QueryStageOperator: ExternalOperator, ClockedOperator {
    /// An incoming edge of the stage.
    struct Port {
        /// The index of the operator input that the edge feeds.
        let input: Int
        /// The storage types of the columns on the edge's channels.
        let storages: [Storage]
    }

    private enum Request {
        case take(ChangeBatch, input: Int)
        case advance(Int64)
        case expire
        case flush
        case flushEdges
        case checkWithheld
    }

    private let name: String
    private let readsClock: Bool
    let followsClock: Bool
    let reachBarrier: ((Int64) -> Void)?
    private let operation: any StreamOperator
    private let holders: MemoryHolders
    private let history: StoredRowHistory?
    private let ports: [Port]
    private let edges: [OutgoingEdge]
    private let failures: FailedRows
    /// The converter from incoming records to rows, if this stage is an input of a dataflow's query.
    private let intake: RecordIntake?
    /// The function that passes rows to the destination of a sink stage.
    private let write: ((ChangeBatch) throws(QueryError) -> Void)?
    private let tap: RowTap
    /// Whether the tap sees the input, because the stage stores the rows of a view and emits none.
    private let tapsInput: Bool
    private let flushesOnTicks: Bool
    let isPrompt: Bool
    private let errors: QueryErrors
    /// The requests that have not been started yet.
    ///
    /// They all result from a single incoming event.
    private var requests: [Request] = [.expire]
    /// Whether the operator may have pending output.
    private var isBusy = false
    /// The index of the first outgoing edge that may have pending work.
    private var busyEdge = Int.max
    private var examples = RejectedExamples()
    private var rejectedCount = 0
    private var receivedCount = 0

    private(set) var watermark = WatermarkTracker.none

    init(
        _ stage: StreamQuery.Stage,
        _ operation: any StreamOperator,
        holders: MemoryHolders,
        history: StoredRowHistory?,
        ports: [Port],
        edges: [OutgoingEdge],
        failures: FailedRows,
        intake: RecordIntake?,
        write: ((ChangeBatch) throws(QueryError) -> Void)?,
        tap: (rows: RowTap, isOfInput: Bool),
        flushesOnTicks: Bool,
        isPrompt: Bool,
        reachBarrier: ((Int64) -> Void)?,
        errors: QueryErrors
    ) {
        self.name = stage.name
        self.readsClock = if case .clock = stage.operation { true } else { false }
        self.followsClock = if case .clock(_, setsWatermark: true) = stage.operation { true } else { false }
        (self.operation, self.holders, self.history) = (operation, holders, history)
        self.ports = ports
        self.edges = edges
        self.failures = failures
        self.intake = intake
        (self.write, self.tap, self.tapsInput) = (write, tap.rows, tap.isOfInput)
        self.isPrompt = isPrompt
        (self.flushesOnTicks, self.reachBarrier) = (flushesOnTicks, reachBarrier)
        self.errors = errors
    }

    // MARK: Processing

    func take(_ batch: any ExternalBatch, port: Int) throws(EngineError) {
        let port = self.ports[port]
        let changes = try self.errors.catching { () throws(QueryError) in
            try ChannelBatch.changes(in: batch, port.storages)
        }
        self.receivedCount += changes.count
        if self.tapsInput { self.tap.offer(changes) }
        if self.readsClock { self.requests.append(.expire) }
        self.requests.append(.take(changes, input: port.input))
    }

    func take(_ records: EmittedRecords, port: Int) throws(EngineError) {
        guard let intake else { throw .corrupt("the stage \(self.name) of a query received records instead of rows") }
        self.receivedCount += records.count
        let (batches, rejected) = try intake.convert(records)
        self.count(rejected)
        for batch in batches {
            let (rows, failed) = try self.errors.catching { () throws(QueryError) in try intake.complete(batch) }
            if rows.count > 0 { self.requests.append(.take(ChangeBatch(rows), input: 0)) }
            self.count(failed)
        }
    }

    private func count(_ rejected: [RejectedRecord]) {
        for record in rejected { self.examples.add(record) }
        self.rejectedCount += rejected.count
    }

    func earliestOutput() throws(EngineError) -> Int64 {
        try self.errors.catching { () throws(QueryError) in try self.operation.earliestOutput() }
    }

    func advance(to watermark: Int64) { self.requests.append(.advance(watermark)) }

    func tick() { self.requests += [.expire, .flushEdges] }

    func passClock() {
        // Without checkpoints, only a tick can report the rows that have failed.
        if self.flushesOnTicks { return self.flush() }
        if self.isPrompt { self.requests += [.flush, .flushEdges] }
    }

    func flush() { self.requests += [.flush, .flushEdges, .checkWithheld] }

    func step() throws(EngineError) -> Bool {
        try self.errors.catching { () throws(QueryError) in
            while self.busyEdge < self.edges.count {
                if try self.edges[self.busyEdge].step() { return true }
                self.busyEdge += 1
            }
            if self.isBusy {
                try self.stepOperator()
            } else if self.requests.isEmpty {
                return false
            } else {
                try self.start(self.requests.removeFirst())
            }
            return true
        }
    }

    private func start(_ request: Request) throws(QueryError) {
        switch request {
        case .take(let changes, let input): try self.operation.take(changes, input: input)
        case .advance(let watermark): try self.operation.advance(to: watermark)
        case .expire: try self.operation.expire(now: SystemWallClock().millisecondsSince1970)
        case .flush: try self.operation.flush()
        case .checkWithheld: return try self.failures.settle()
        case .flushEdges:
            for edge in self.edges { try edge.flush() }
            self.busyEdge = 0
            return
        }
        self.isBusy = true
    }

    private func stepOperator() throws(QueryError) {
        defer { self.count(self.failures.skipped?.takeRecords() ?? []) }
        guard let changes = try self.operation.next() else {
            self.isBusy = false
            guard self.operation.watermark > self.watermark else { return }
            self.watermark = self.operation.watermark
            for edge in self.edges { try edge.advance(to: self.watermark) }
            self.busyEdge = 0
            return
        }
        guard changes.count > 0 else { return }
        if !self.tapsInput { self.tap.offer(changes) }
        try self.write?(changes)
        var failed: Set<Int> = []
        for edge in self.edges {
            // A row is reported once, although it may fail for several readers.
            for failure in try edge.take(changes) where failed.insert(failure.row).inserted {
                try self.failures.add(failure.row, of: changes, failure.error)
            }
        }
        self.busyEdge = 0
    }

    // MARK: State

    func shrink() throws(EngineError) {
        try self.errors.catching { () throws(QueryError) in try self.holders.shrink() }
        try self.history?.store.shrink()
    }

    /// The index of the history's first piece, which follows those of a join.
    private static let historyIndex: Int = 3

    func freeze(_ checkpoint: Int64) throws(EngineError) -> [StatePiece] {
        let own = try self.errors.catching { () throws(QueryError) in try self.operation.freeze(checkpoint) }
        let history: [StatePiece] = try self.history?.store.freeze(checkpoint, firstIndex: Self.historyIndex) ?? []
        return own.map { StatePiece($0) } + history
    }

    func settle(_ checkpoint: Int64, isStored: Bool) {
        self.operation.settle(checkpoint, isStored: isStored)
        self.history?.store.settle(checkpoint, isStored: isStored)
    }

    func restore(_ chunk: [UInt8], piece: String) throws(EngineError) {
        if LateHistory.owns(piece: piece) { return try self.history?.store.restore(chunk) ?? () }
        try self.errors.catching { () throws(QueryError) in try self.operation.restore(chunk, piece: piece) }
    }

    func finishRestoring(keeping pieces: [StatePiece]) throws(EngineError) {
        try self.history?.finishRestoring(keeping: pieces)
        let kept = pieces.map { RowStatePiece($0) }
        try self.errors.catching { () throws(QueryError) in try self.operation.finishRestoring(keeping: kept) }
    }

    var metrics: ExternalMetrics {
        let own = self.operation.metrics
        var metrics = ExternalMetrics()
        (metrics.firingCount, metrics.lateCount, metrics.rejectedCount) = (
            own.firingCount, own.lateCount, self.rejectedCount
        )
        metrics.counts = own.counts
        (metrics.keyCount, metrics.diskBytes) = (
            own.keyCount, own.diskBytes + (self.history?.store.metrics.diskBytes ?? 0)
        )
        if !self.edges.contains(where: \.leadsToWindow) { metrics.firingCount += own.sessionCount }
        metrics.receivedCount = self.receivedCount &+ own.mergedCount
        let discarded = StepCounts(filtered: own.duplicateCount, unmatched: own.unmatchedCount)
        metrics.steps = self.edges.reduce(discarded) { $0 + $1.counts }
        metrics.memoryBytes = self.edges.reduce(own.memoryBytes) { $0 + $1.memoryBytes }
        return metrics
    }

    var rejectedExamples: [RejectedRecord] { self.examples.records }
}

/// A converter from query errors to engine errors, which adds their position in the SQL text.
struct QueryErrors: Sendable {
    let render: @Sendable (QueryError) -> String

    func catching<Value>(_ body: () throws(QueryError) -> Value) throws(EngineError) -> Value {
        do { return try body() } catch {
            guard error.cause != .cancelled else { throw .cancelled }
            throw .connector(self.connectorError(error))
        }
    }

    func connectorError(_ error: QueryError) -> ConnectorError {
        let domain: ConnectorError.Domain =
            error.cause == .query ? .user : error.cause == .readerGone ? .reader : .external
        return ConnectorError(
            domain,
            retry: error.cause == .transient ? .after(.seconds(1)) : .never,
            self.render(error)
        )
        .with(error.fault)
    }
}
