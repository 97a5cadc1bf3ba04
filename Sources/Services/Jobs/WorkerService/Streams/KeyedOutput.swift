internal import Engine

/// The consumer of the records that a stage emits.
///
/// Isolation: one worker thread.
protocol KeyedOutput: AnyObject {
    /// Starts processing records, which must remain unchanged until ``step()`` returns false.
    func begin(_ records: EmittedRecords) throws(EngineError)

    /// Writes records that a source has formatted, which happens only if this output is a sink.
    func write(_ records: FormattedRecords) throws(EngineError)

    /// Processes some of the records, and returns false when all are done.
    func step() throws(EngineError) -> Bool

    /// Forwards a watermark after all records emitted so far.
    func pass(_ watermark: Int64, isIdle: Bool)

    /// Forwards the processing time, which windows need for early firing.
    func pass(clock now: Int64)

    /// Forwards a notice after all records emitted so far.
    func pass(_ notice: StreamNotice)

    /// Makes the buffered records ready, because no input is waiting, and returns whether there were any.
    func flush() -> Bool

    /// Inserts a fence before the records that are emitted next (``ChannelGate``).
    func fence()

    /// Inserts the barrier of a checkpoint.
    func barrier(_ checkpoint: Int64)

    /// Marks the end of the output.
    func end()

    /// Sends the elements that are ready.
    ///
    /// Returns false if a channel is full, in which case the wakeup is signalled when it has space.
    func send() -> Bool

    /// If the given checkpoint's barrier is ready, sends all elements up to and including it, even if the next stage is
    /// full.
    func push(throughBarrier checkpoint: Int64)

    /// Sends all ready elements, even if the next stage is full.
    func pushAll()

    var flow: StepFlow { get }
    var counts: StepCounts { get }

    /// The number of records that were rejected because a function applied to the output failed.
    var rejectedCount: Int { get }
    var rejectedExamples: [RejectedRecord] { get }
}

extension KeyedOutput {
    func write(_ records: FormattedRecords) throws(EngineError) { preconditionFailure("the output must be a sink") }
    func flush() -> Bool { false }
}

/// An output that passes records to another stage.
final class StageOutput: KeyedOutput {
    private var stage: StreamMapStage
    private var channels: OutgoingChannels

    /// Whether the next stage may have other input ports, which must not be held back while this one is idle.
    private let isPort: Bool
    private var isFlushed: Bool = true

    /// The last frontier that was sent, or nil if the next stage needs none.
    private var frontier: MergePosition?

    init(_ stage: consuming StreamMapStage, _ channels: OutgoingChannels, isPort: Bool, sendsPositions: Bool = false) {
        self.isPort = isPort
        self.stage = stage
        self.channels = channels
        guard sendsPositions else { return }
        self.frontier = .first
        self.channels.add([.firstFrontier])
    }

    func pass(_ notice: StreamNotice) {
        if case .frontier(let position) = notice {
            guard let sent = self.frontier, position > sent else { return }
            self.frontier = position
        }
        self.stage.pass(notice)
        self.channels.add(self.stage.takeReady())
    }

    func begin(_ records: EmittedRecords) {
        self.isFlushed = false
        self.stage.begin(records)
    }

    func step() throws(EngineError) -> Bool {
        let hasMore = try self.stage.step()
        if !hasMore || self.stage.isFull { self.channels.add(self.stage.takeReady()) }
        return hasMore
    }

    func pass(_ watermark: Int64, isIdle: Bool) {
        self.stage.pass(watermark, isIdle: isIdle, isForced: true)
        // A single call either advances the watermark or reports idleness, so report idleness separately.
        if isIdle, self.isPort { self.stage.pass(watermark, isIdle: true, isForced: true) }
        self.channels.add(self.stage.takeReady())
    }

    func pass(clock now: Int64) {
        self.stage.pass(clock: now)
        self.channels.add(self.stage.takeReady())
    }

    func flush() -> Bool {
        guard !exchange(&self.isFlushed, with: true) else { return false }
        self.stage.flushRecords()
        self.channels.add(self.stage.takeReady())
        return !self.channels.isEmpty
    }

    func fence() {
        // Otherwise the side of the fence on which a record arrives would depend on timing.
        _ = self.flush()
        self.channels.add([.fence])
    }

    func barrier(_ checkpoint: Int64) {
        self.stage.barrier(checkpoint)
        self.channels.add(self.stage.takeReady())
    }

    func end() {
        self.stage.end()
        self.channels.add(self.stage.takeReady())
    }

    func send() -> Bool { self.channels.send() }
    func push(throughBarrier checkpoint: Int64) { self.channels.push(throughBarrier: checkpoint) }
    func pushAll() { self.channels.pushAll() }

    var flow: StepFlow { self.stage.flow }
    var counts: StepCounts { self.stage.metrics.steps }
    var rejectedCount: Int { self.stage.metrics.rejected }
    var rejectedExamples: [RejectedRecord] { self.stage.rejectedExamples }
}

/// An output that writes records to the sink.
final class SinkOutput: KeyedOutput {
    private var stage: SinkStage

    init(_ stage: consuming SinkStage) {
        self.stage = stage
    }

    func begin(_ records: EmittedRecords) throws(EngineError) { try self.stage.write(records) }
    func write(_ records: FormattedRecords) throws(EngineError) { try self.stage.write(records) }

    func step() -> Bool { false }
    func pass(_ watermark: Int64, isIdle: Bool) {}
    func pass(clock now: Int64) {}
    func pass(_ notice: StreamNotice) {}
    func fence() {}
    func barrier(_ checkpoint: Int64) {}
    func end() {}
    func send() -> Bool { true }
    func push(throughBarrier checkpoint: Int64) {}
    func pushAll() {}

    var flow: StepFlow { self.stage.flow }
    var counts: StepCounts { StepCounts(filtered: self.stage.filteredCount) }
    var rejectedCount: Int { self.stage.rejectedCount }
    var rejectedExamples: [RejectedRecord] { self.stage.rejectedExamples }
}

/// The channels from one subtask to the subtasks of the next stage, with the elements that have not been sent yet.
struct OutgoingChannels {
    /// One target for each subtask of the next stage.
    private let targets: [any ElementTarget]

    /// The number of the sending subtask.
    private let index: Int

    /// Whether records are routed by key.
    ///
    /// Otherwise they go to the subtask with the same number.
    private let isKeyed: Bool
    private var waiting: [(target: Int, element: StreamElement)] = []
    private var sentCount = 0

    init(_ targets: [any ElementTarget], index: Int, isKeyed: Bool) {
        self.targets = targets
        self.index = index
        self.isKeyed = isKeyed
    }

    var isEmpty: Bool { self.waiting.isEmpty }

    mutating func add(_ elements: [RoutedElement]) {
        for routed in elements {
            if let destination = routed.destination {
                var element = routed.element
                if case .external(let batch) = element, self.targets[destination] is ElementOutlet {
                    element = .external(batch.encoded())
                }
                self.waiting.append((self.isKeyed ? destination : self.index, element))
            } else {
                for target in self.targets.indices { self.waiting.append((target, routed.element)) }
            }
        }
    }

    /// Sends the pending elements.
    ///
    /// Returns false if a channel is full, in which case the wakeup is signalled when it has space.
    mutating func send() -> Bool {
        while self.sentCount < self.waiting.count {
            let next = self.waiting[self.sentCount]
            guard self.targets[next.target].offer(next.element) else { return false }
            self.sentCount += 1
        }
        self.removeAll()
        return true
    }

    /// If the given checkpoint's barrier is pending, sends all elements up to and including it, even if the next stage
    /// is full.
    mutating func push(throughBarrier checkpoint: Int64) {
        let last = self.waiting.lastIndex { waiting in
            if case .barrier(checkpoint) = waiting.element { true } else { false }
        }
        if let last, last >= self.sentCount { self.push(last + 1) }
    }

    mutating func pushAll() { self.push(self.waiting.count) }

    private mutating func push(_ end: Int) {
        let elements = Dictionary(grouping: self.waiting[self.sentCount..<end]) { $0.target }
        for (target, elements) in elements { self.targets[target].push(elements.map(\.element)) }
        self.sentCount = end
        if end == self.waiting.count { self.removeAll() }
    }

    mutating func removeAll() {
        self.waiting.removeAll(keepingCapacity: true)
        self.sentCount = 0
    }
}
