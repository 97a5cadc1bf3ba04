internal import ConnectorKit
package import Engine
package import Environment
internal import JobPlan
package import JobsCore
internal import Locks
internal import Pieces
internal import Platform
internal import Storage

/// The initial state of the subtasks of a stream.
package struct StreamStart: Sendable {
    /// The checkpointed state to restore, or nil to start with empty state.
    ///
    /// The checkpoint may have been taken with a different parallelism.
    package var state: RestoredState?

    /// The watermark up to which windows and timers had fired at the checkpoint.
    package var watermark = WatermarkTracker.none

    /// The watermark of each port of each stage, keyed by ``CompiledStream/portID(of:)``.
    ///
    /// It is empty for an aligned checkpoint of a chain, whose stages all have the same watermark.
    package var stageWatermarks: [String: Int64] = [:]

    /// The highest checkpoint number used so far.
    ///
    /// New epochs use higher numbers.
    package var lastNumber: Int64 = 0

    package init() {}
}

/// A worker that runs this process's share of a stream's subtasks.
///
/// Each thread runs one subtask of every stage in turn.
///
/// ## Order of calls
///
/// Call `start` once, then `join` once. In between, any thread may call `post` and `cancelAll`.
package final class StreamWorker: StreamExecution {
    let stream: CompiledStream
    let endpoints: StreamEndpoints
    let counters: StreamCounters
    private let report: any StreamReport
    let begin: StreamStart
    let aggregates: [String: RestoredAggregates]
    private let threads: SubtaskThreads
    private let mailboxes: [Mailbox<StreamMessageToSource>]

    /// The indices of this process's subtasks in each stage.
    ///
    /// Thread `i` runs the `i`-th subtask.
    private let subtasks: Range<Int>
    let channels: StreamChannels

    /// The checkpoint outcomes, indexed by stage (excluding the source stage) and then by thread.
    private let outcomes: [[Mailbox<CheckpointOutcome>]]
    let board: SourceBoard
    private let unaligned = UnalignedBarrier()
    private let nonFinal = NonFinalCheckpoint()
    private let script: (any StreamScript)?
    private let log: StreamLog?
    /// The lookup tables, which are told about checkpoints.
    private let followed = Mutex<[any TableFollower]>([])

    /// Creates a worker.
    ///
    /// `share` selects the subtasks that this process runs; nil selects all of them. `script` has no effect on a
    /// stream whose sources are all bounded.
    package init(
        stream: CompiledStream,
        endpoints: StreamEndpoints,
        begin: StreamStart,
        counters: StreamCounters,
        report: any StreamReport,
        share: StreamShare? = nil,
        script: (any StreamScript)? = nil
    ) {
        self.script = endpoints.sources.areBounded ? nil : script
        self.log = stream.hasNotes ? StreamLog(stream: stream.name) : nil
        let isShared = share != nil
        let share = share ?? StreamShare(parallelism: stream.parallelism, processCount: 1, place: 0)
        let threads = SubtaskThreads(count: share.subtasks.count, name: "weir-stream", isPinned: !isShared)
        let wakeups = threads.wakeups
        self.stream = CompiledStream(stream, withGapsIn: begin.state?.operatorsWithGaps(in: stream) ?? [])
        self.aggregates = begin.state?.aggregates(of: stream) ?? [:]
        self.endpoints = endpoints
        self.begin = begin
        self.counters = counters
        self.report = report
        self.threads = threads
        self.board = SourceBoard(driftLimit: stream.driftLimit, subtaskCount: stream.parallelism)
        self.mailboxes = wakeups.map { Mailbox(wakeup: $0) }
        self.outcomes = (0..<stream.stageCount).map { _ in wakeups.map { Mailbox<CheckpointOutcome>(wakeup: $0) } }
        self.subtasks = share.subtasks
        let inputs = (0..<stream.stageCount).map { stream.graph.inputs(of: .stage($0)) }
        self.channels = StreamChannels(inputs: inputs, share: share, wakeups: wakeups)
    }

    /// Creates the connections to the other processes that run the stream.
    func makeExchange(_ token: JobToken, onLoss: @escaping @Sendable (String) -> Void) -> StreamExchange {
        StreamExchange(self.channels, token: token, onLoss: onLoss)
    }

    func wakeup(_ subtask: Int) -> Wakeup { self.threads.wakeups[subtask - self.subtasks.lowerBound] }

    private func outcomes(_ stage: Int, _ subtask: Int) -> Mailbox<CheckpointOutcome> {
        self.outcomes[stage][subtask - self.subtasks.lowerBound]
    }

    package func post(_ message: StreamMessageToSource, to source: Int) {
        if self.script != nil, case .tick = message { return }
        if case .checkpoint(let number, isLast: false) = message { self.nonFinal.set(number) }
        if case .checkpoint = message { for table in self.followed.withLock({ $0 }) { table.noteCheckpoint() } }
        self.mailboxes[source - self.subtasks.lowerBound].post(message)
    }

    package func settle(_ checkpoint: Int64, isStored: Bool) {
        for outcomes in self.outcomes.joined() {
            outcomes.post(.init(checkpoint: checkpoint, isStored: isStored))
        }
    }

    package func unalign(_ checkpoint: Int64) {
        self.unaligned.set(checkpoint)
        for wakeup in self.threads.wakeups { wakeup.signal() }
    }

    package var unreadTime: Int64 { self.board.values(.leastUnread).min() ?? WatermarkTracker.end }

    package func cancelAll() { self.threads.cancelAll() }

    package func start(_ tables: [LookupTable]) throws(EnvironmentError) {
        self.followed.withLock { $0 = tables.compactMap(\.follower) }
        try self.threads.start { self.runThread($0, tables) }
    }

    /// Creates what the functions of one subtask can access.
    func subtaskContext(_ tables: [LookupTable]) -> SubtaskContext {
        SubtaskContext(tables: tables, notes: self.log.map(FunctionNotes.init))
    }

    package func join() {
        self.threads.join()
        self.followed.withLock { $0 = [] }
    }

    private func runThread(_ thread: Int, _ tables: [LookupTable]) {
        let number = self.subtasks.lowerBound + thread
        let subtasks: [any StreamSubtask]
        var player: ScriptPlayer?
        do {
            let (stages, source) = (try self.makeStages(number, tables), try self.makeSource(number, tables))
            subtasks = stages + [source]
            player = self.script.map { ScriptPlayer($0, self.stream, self.endpoints.sources, source) }
        } catch {
            self.report.failed(StreamSubtaskID(.source, number), error)
            for stage in 0..<self.stream.stageCount { self.report.cancelled(self.id(stage, number)) }
            return
        }
        let parallelism = self.stream.parallelism
        let metered = subtasks.map { subtask in
            let position = subtask.id.position(in: self.stream)
            return (subtask: subtask, meter: self.counters.meters[position * parallelism + subtask.id.index])
        }
        var delays = SeededDelays(thread: number)
        self.threads.run(
            metered,
            thread: thread,
            step: { member in
                delays?.pause()
                return member.meter.measure { member.subtask.step() }
            },
            cancel: { member in
                member.subtask.cancel()
                self.report.cancelled(member.subtask.id)
            },
            continues: { player?.endRound(hasProgressed: $0) ?? $0 }
        )
    }

    /// Creates the subtasks of one thread that follow its source subtask.
    ///
    /// Downstream stages are listed first, because upstream stages wait for them to consume their output.
    private func makeStages(_ index: Int, _ tables: [LookupTable]) throws(EngineError) -> [any StreamSubtask] {
        var subtasks: [any StreamSubtask] = []
        for stage in (0..<self.stream.stageCount).reversed() {
            try self.restoreChannels(stage, index)
            switch self.stream.graph.stages[stage].kind {
            case .keyed: subtasks.append(try self.makeKeyed(stage, index, self.subtaskContext(tables)))
            case .window: subtasks.append(try self.makeWindows(stage, index, self.subtaskContext(tables)))
            case .external: subtasks.append(try self.makeExternal(stage, index, self.subtaskContext(tables)))
            }
        }
        return subtasks
    }

    private func id(_ stage: Int, _ index: Int) -> StreamSubtaskID {
        StreamSubtaskID(self.stream.subtaskStage(stage), index)
    }

    private var wiring: StreamWiring {
        StreamWiring(
            report: self.report,
            counters: self.counters,
            earlyMilliseconds: self.stream.earlyMilliseconds,
            board: self.board,
            unaligned: self.unaligned,
            hold: self.endpoints.hold,
            alignsTicks: self.stream.external?.alignsTicks ?? false,
            repeatsTicks: self.stream.external?.repeatsTicks ?? false,
            isSequenced: self.isSequenced
        )
    }

    private func makeSource(_ index: Int, _ tables: [LookupTable]) throws(EngineError) -> StreamSourceSubtask {
        var outlets = self.makeWriters(index)
        var feeds: [SourceFeed] = []
        let readers = self.makeTransactionalReaders(index)
        let deadLetters = self.stream.makeDeadLetters()
        do { try self.addDeadLetters(deadLetters, of: nil, index, to: &outlets) } catch { throw .connector(error) }
        for source in self.stream.graph.sources.indices {
            let external = try self.makeExternalSource(source, index, deadLetters)
            let around: SubtaskContext = self.subtaskContext(tables)
            do throws(ConnectorError) {
                let stage =
                    if let external { external } else {
                        try self.makeMapSource(source, index, around, deadLetters, &outlets)
                    }
                feeds.append(try self.makeFeed(source, index, stage, readers))
                feeds[source].notes = around.notes
            } catch {
                throw .connector(error)
            }
        }
        return StreamSourceSubtask(
            index: index,
            feeds: feeds,
            wiring: self.wiring,
            mailbox: self.mailboxes[index - self.subtasks.lowerBound],
            outlets: outlets,
            lastNumber: self.begin.lastNumber
        )
    }

    private func makeKeyed(
        _ number: Int,
        _ index: Int,
        _ around: SubtaskContext
    ) throws(EngineError) -> any StreamSubtask {
        var stage = self.stream.makeKeyedStage(
            number,
            subtask: index,
            form: self.form(after: number),
            tables: around.tables,
            cold: self.endpoints.cold,
            stores: self.blockStores(index)
        ) {
            RowJoinStore(
                subtask: index,
                parallelism: self.stream.parallelism,
                budgetBytes: self.stream.stateBytesLimit,
                disk: LocalDisk(),
                directory: self.endpoints.cold?.directory
            )
        } clock: {
            SystemWallClock().millisecondsSince1970
        }
        stage.setNotes(around.notes)
        let restoring = try self.restore(&stage, number, index)
        var outlets = self.makeWriters(index)
        let output: any KeyedOutput
        do {
            if self.stream.alerts(in: number) { try self.addAlerts(stage.alerts, of: number, index, to: &outlets) }
            try self.addDeadLetters(stage.deadLetters, of: number, index, to: &outlets)
            if self.stream.graph.stages[number].writesLateRecords {
                try self.addLate(stage.late, of: number, index, to: &outlets)
            }
            output = try self.makeOutput(of: number, index, around, stage.deadLetters, &outlets)
        } catch {
            throw .connector(error)
        }
        let operation = KeyedOperator(stage, restoring, output, self.nonFinal, tap: self.tap(of: number))
        return self.makeSubtask(number, index, operation, outlets, around)
    }

    private func makeWindows(
        _ number: Int,
        _ index: Int,
        _ around: SubtaskContext
    ) throws(EngineError) -> any StreamSubtask {
        var stage = self.stream.makeWindowStage(
            number,
            subtask: index,
            form: self.form(after: number),
            spill: self.endpoints.spill,
            cold: self.endpoints.cold,
            corrections: (self.blockStores(index), self.consumers(ofWindow: number, tables: around.tables))
        )
        stage.setNotes(around.notes)
        try self.restore(&stage, number, index)
        let window = self.stream.graph.stages[number].window
        var outlets = self.makeWriters(index)
        var output: (any KeyedOutput)?
        do {
            if let edge = self.stream.graph.directOutput(of: number) {
                try self.addWriter(of: edge, index, stage.output, alsoTo: self.tap(of: number), to: &outlets)
            } else {
                output = try self.makeOutput(of: number, index, around, stage.deadLetters, &outlets)
            }
            try self.addAlerts(stage.alerts, of: number, index, to: &outlets)
            try self.addLate(stage.late, of: number, index, to: &outlets)
            try self.addDeadLetters(stage.deadLetters, of: number, index, to: &outlets)
        } catch {
            throw .connector(error)
        }
        guard let output, let emitted = stage.emitted else {
            return self.makeSubtask(number, index, stage, outlets, around)
        }
        let holdsTime: Bool = window?.specification == .global
        let forwarding = WindowOperator(stage, emitted, output, holdsTime: holdsTime, tap: self.tap(of: number))
        return self.makeSubtask(number, index, forwarding, outlets, around)
    }

    func makeSubtask<Stage: StageOperator & ~Copyable>(
        _ number: Int,
        _ index: Int,
        _ stage: consuming Stage,
        _ outlets: SinkWriters,
        _ around: SubtaskContext
    ) -> any StreamSubtask {
        StageSubtask(
            self.id(number, index),
            slot: number * self.stream.parallelism + index,
            stage: stage,
            inbox: self.channels.inbox(number, index),
            ports: self.makePorts(of: number),
            followsStage: number > 0,
            hasFrontiers: self.stream.receivesPositions(number),
            lateGuard: self.lateGuard(of: number),
            notes: around.notes,
            outcomes: self.outcomes(number, index),
            outlets: outlets,
            lastNumber: self.begin.lastNumber,
            wiring: self.wiring
        )
    }

    /// Restores the state of a keyed stage.
    ///
    /// Returns the keys that remain to be restored while the stream runs, if any.
    private func restore(
        _ stage: inout KeyedStage,
        _ number: Int,
        _ index: Int
    ) throws(EngineError) -> RestoringKeys? {
        guard let state = self.begin.state, let id = self.stream.operatorID(of: number) else { return nil }
        let parallelism = self.stream.parallelism
        var keys = RestoringKeys(id, subtask: index, parallelism: parallelism, from: state, into: &stage)
        if state.isContinued { return keys }
        while try keys.move(into: &stage) {}
        return nil
    }

    private func restore(_ stage: inout WindowStage, _ number: Int, _ index: Int) throws(EngineError) {
        guard let state = self.begin.state, let id = self.stream.operatorID(of: number) else { return }
        let parallelism = self.stream.parallelism
        if let aggregates = self.aggregates[id] { try stage.expect(aggregates) }
        if let awaited = state.awaited(id, subtask: index),
            try stage.restore(awaited.pieces, lazilyFrom: awaited, isShared: state.keepsPieces)
        {
            return
        }
        for (piece, keyCount) in state.expectedKeys(id, subtask: index, parallelism: parallelism) {
            stage.expect(keyCount, of: piece)
        }
        let pieces = try state.read(id, subtask: index, parallelism: parallelism) { chunk, piece throws(EngineError) in
            try stage.restore(chunk, of: piece)
        }
        for piece in pieces {
            let id = PieceID(checkpoint: piece.checkpoint, index: piece.index)
            try stage.noteStored(id, name: piece.name, keyCount: Int(piece.keyCount))
        }
        try stage.finishRestoringBlocks(keeping: pieces.map { StatePiece($0) })
    }

    /// Restores a subtask's in-flight elements from an unaligned checkpoint.
    private func restoreChannels(_ stage: Int, _ index: Int) throws(EngineError) {
        guard let state = self.begin.state else { return }
        let parallelism = self.stream.parallelism
        let first: [StreamElement] = self.stream.receivesPositions(stage) ? [RoutedElement.firstFrontier.element] : []
        var elements: [[StreamElement]] = Array(repeating: [], count: parallelism)
        let id = self.stream.channelsID(before: stage)
        _ = try state.read(id, subtask: index, parallelism: parallelism) { chunk, _ throws(EngineError) in
            let (channel, element) = try ChannelSnapshot.element(chunk, channelCount: parallelism)
            elements[channel].append(element)
        }
        for channel in elements.indices where !elements[channel].isEmpty {
            self.channels.inbox(stage, index).restore(first + elements[channel], channel: channel)
        }
    }

    // Several stages write to these sinks, so each of their subtasks has its own writer number.

    private func addAlerts(
        _ block: OutputBlock,
        of stage: Int,
        _ index: Int,
        to outlets: inout SinkWriters
    ) throws(ConnectorError) {
        let number = stage * self.stream.parallelism + index
        try outlets.add(.alerts, to: self.endpoints.alerts, block, number: number)
    }

    func addDeadLetters(
        _ block: OutputBlock?,
        of stage: Int?,
        _ index: Int,
        to outlets: inout SinkWriters
    ) throws(ConnectorError) {
        guard let sink = self.endpoints.deadLetters, let block else { return }
        // The source subtasks, for which `stage` is nil, use the lowest writer numbers.
        let number = (stage.map { $0 + 1 } ?? 0) * self.stream.parallelism + index
        try outlets.add(.deadLetters, to: sink, block, number: number)
    }
}
