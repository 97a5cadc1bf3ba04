package import ConnectorKit
package import JobPlan

/// A per-subtask decoder for an external source, which also runs the processing steps on the source's outgoing edge.
///
/// It sends rows to its ``ExternalChannel``. Read positions, watermarks, idleness and rejected records are handled by
/// ``ExternalSourceStage``.
package protocol ExternalSource: AnyObject {
    /// Starts decoding a file block, which must remain unchanged until ``next()`` returns nil.
    ///
    /// `number` identifies the split. Records that start before `firstOffset` have already been read.
    func begin(_ block: SourceBlock, of split: Split, number: Int, firstOffset: Int64) throws(EngineError)
    /// Starts decoding a block of messages, which must remain unchanged until ``next()`` returns nil.
    ///
    /// `name` returns the name of a message's split.
    func begin(_ messages: MessageBlock, name: @escaping (_ split: Int) -> String) throws(EngineError)
    /// Provides the newest event time that has been read from each split of the next block, in milliseconds.
    ///
    /// For files, the time also covers the earlier splits.
    func setLatestTimes(_ latest: @escaping (_ split: Int) -> Int64)
    /// Makes the source fail if its first records show a mistake while `isBeforeOutput` returns true.
    func judgeFirstRecords(while isBeforeOutput: @escaping () -> Bool)
    /// Signals that a split has no more blocks.
    ///
    /// Subsequent calls to ``next()`` return the split's remaining records.
    func end(_ number: Int) throws(EngineError)
    /// Decodes the next batch of records and sends them downstream, or returns nil if the block is exhausted.
    func next() throws(EngineError) -> ExternalRecords?
    /// Returns the event time of a block's first record in milliseconds, if it has one, without consuming the block.
    ///
    /// If `isEarliest` is true, the result is the earliest time of any record in the block.
    func firstTime(of block: SourceBlock, split: Split, isEarliest: Bool) -> Int64?
    /// Sends any buffered rows that must be delivered before the given watermark.
    func advance(to watermark: Int64) throws(EngineError)
    /// The fields that the decoded records have had.
    var sample: StepFlow { get }

    /// Sends all buffered rows.
    func flush() throws(EngineError)
    var steps: StepCounts { get }
}

extension ExternalSource {
    package func setLatestTimes(_ latest: @escaping (_ split: Int) -> Int64) {}
    package func judgeFirstRecords(while isBeforeOutput: @escaping () -> Bool) {}
}

/// The result of one decoding step of an ``ExternalSource``.
///
/// Its buffers are valid until the next call to the source.
@safe package struct ExternalRecords {
    /// The number of messages or bytes consumed from the block so far, including those consumed in earlier steps.
    package var consumed: Int
    package var rowCount = 0
    /// The number of records in the messages of this step, or nil if each message is one record.
    package var recordCount: Int?
    /// The event time of each row in microseconds, or nil if the source has no watermark.
    package var times: UnsafePointer<Int64>?
    /// For each row, the index of its message or the offset of its line in the block.
    package var records: UnsafePointer<UInt32>?
    /// The records that could not be decoded or processed.
    ///
    /// The source's error policy determines how they are handled.
    package var rejected: [RejectedRecord] = []

    package init(consumed: Int) { self.consumed = consumed }
}

/// The source stage for a subtask that reads an external source.
package final class ExternalSourceStage: SourceStage {
    private enum Input {
        case none
        case block(split: Int, position: Int64)
        case messages(MessageBlock, numbers: [Int])
    }

    private struct SplitState {
        let name: String
        /// The read position.
        ///
        /// All records before this offset have been read.
        var position: Int64 = 0
    }

    private let source: any ExternalSource
    private let channel: ExternalChannel
    private let skipsErrors: Bool
    /// Whether the program has not chosen when a split is idle; see ``StreamNotice/resumed``.
    private let reportsResumption: Bool
    private let deadLetters: OutputBlock?
    private var splits: [SplitState] = []
    private var input = Input.none
    private var examples = RejectedExamples()
    private var counted = StreamMapMetrics()

    package var clock: WatermarkTracker
    package private(set) var processedMessageCount = 0

    /// Creates the stage.
    ///
    /// `deadLetters` is used only if `onError` is the dead-letter policy.
    package init(
        _ source: any ExternalSource,
        channel: ExternalChannel,
        order: TimeOrder,
        onError: ErrorPolicy,
        reportsResumption: Bool = false,
        deadLetters: OutputBlock?
    ) {
        (self.source, self.reportsResumption) = (source, reportsResumption)
        self.channel = channel
        self.clock = WatermarkTracker(order)
        self.skipsErrors = onError != .fail
        self.deadLetters = if case .deadLetter = onError { deadLetters } else { nil }
    }

    // MARK: Splits

    package func addSplit(named name: String, latest: Int64, origin: SplitOrigin?, isOfMessages: Bool) -> Int {
        self.splits.append(SplitState(name: name))
        let number: Int = self.clock.addSplit(latest: latest)
        // A split that is behind the restored watermark was idle when the checkpoint was taken.
        let sent: Int64 = self.channel.sentWatermark
        if sent != WatermarkTracker.none, sent != WatermarkTracker.end,
            latest == WatermarkTracker.none ? isOfMessages : latest - self.clock.bound - 1 < sent
        {
            self.clock.pause(number)
        }
        return number
    }

    package func replaceSplit(_ number: Int, named name: String, latest: Int64, origin: SplitOrigin?) {
        self.splits[number] = SplitState(name: name)
        self.clock.replaceSplit(number, latest: latest)
    }

    package func splitName(_ number: Int) -> String { self.splits[number].name }
    package func skipRecords(before position: Int64, of split: Int) { self.splits[split].position = position }
    package func positionAfterLastRecord(of split: Int) -> Int64 { self.splits[split].position }
    package func positionOfNextLine(of split: Int) -> Int64 { self.splits[split].position }

    package func firstTime(of block: SourceBlock, split: Split, origin: SplitOrigin?, isEarliest: Bool) -> Int64? {
        self.source.firstTime(of: block, split: split, isEarliest: isEarliest)
    }

    package func releaseSplit(_ number: Int) {}

    package func endSplit(_ number: Int) throws(EngineError) {
        try self.source.end(number)
        self.input = .block(split: number, position: 0)
        while try self.step() {}
        self.clock.finish(number)
    }

    // MARK: Records

    package func begin(_ block: SourceBlock, of split: Split, number: Int) throws(EngineError) {
        self.input = .block(split: number, position: block.position)
        if self.reportsResumption, self.clock.resume(number) { self.pass(.resumed) }
        self.source.setLatestTimes { [unowned self] _ in
            (0...number).reduce(.min) { max($0, self.clock.latest(of: $1)) }
        }
        try self.source.begin(block, of: split, number: number, firstOffset: self.splits[number].position)
    }

    package func begin(_ messages: MessageBlock, of reader: any StreamReader, numbers: [Int]) throws(EngineError) {
        self.input = .messages(messages, numbers: numbers)
        if self.reportsResumption, self.clock.pausedCount > 0,
            (0..<messages.count).count(where: { self.clock.resume(numbers[messages[$0].split]) }) > 0
        {
            self.pass(.resumed)
        }
        self.source.setLatestTimes { [unowned self] in self.clock.latest(of: numbers[$0]) }
        try self.source.begin(messages) { [weak self] in self?.splitName(numbers[$0]) ?? "" }
    }

    package func step() throws(EngineError) -> Bool {
        guard let records = try self.source.next() else {
            (self.input, self.processedMessageCount) = (.none, 0)
            return false
        }
        for record in records.rejected { try self.reject(record) }
        self.counted.pairs += records.rowCount
        switch self.input {
        case .none: break
        case .block(let split, let position):
            self.counted.records += records.rowCount + records.rejected.count
            self.splits[split].position = max(self.splits[split].position, position + Int64(records.consumed))
            self.observe(records) { (split, position + Int64($0)) }
        case .messages(let block, let numbers):
            self.counted.records += records.recordCount ?? (records.consumed - self.processedMessageCount)
            self.processedMessageCount = records.consumed
            self.observe(records) { record in
                let message = block[record]
                return (numbers[message.split], message.position)
            }
        }
        return true
    }

    /// Advances each split's event time according to the given records.
    ///
    /// `place` returns a record's split and position.
    private func observe(_ records: ExternalRecords, place: (_ record: Int) -> (split: Int, position: Int64)) {
        guard let times = unsafe records.times, let indexes = unsafe records.records else { return }
        // Moving the tracker into a local variable avoids an exclusivity check for each row.
        var clock = exchange(&self.clock, with: WatermarkTracker(.unknown))
        for row in 0..<records.rowCount {
            let (quotient, rest) = unsafe times[row].quotientAndRemainder(dividingBy: 1_000)
            let (split, position) = unsafe place(Int(indexes[row]))
            guard clock.observe(rest < 0 ? quotient - 1 : quotient, in: split) else { continue }
            clock.findings.setPlace(RecordPlace(resource: self.splits[split].name, offset: position))
        }
        self.clock = clock
    }

    private func reject(_ record: RejectedRecord) throws(EngineError) {
        guard self.skipsErrors else { throw .undecodable(reason: record.reason, record.place) }
        self.counted.rejected += 1
        self.examples.add(record)
        self.deadLetters?.append(record)
    }

    // MARK: Output

    /// Sends the watermark if it has advanced.
    ///
    /// This happens at most once per block or clock tick.
    package func advance(isComplete: Bool, isForced: Bool) throws(EngineError) {
        try self.pass(self.clock.advance(isComplete: isComplete))
    }

    package func endTime() throws(EngineError) { try self.pass(WatermarkTracker.end) }

    private func pass(_ watermark: Int64) throws(EngineError) {
        if watermark > self.channel.sentWatermark { try self.source.advance(to: watermark) }
        // Event time advances without waiting for an idle subtask, so an idle subtask must flush its buffered rows.
        if self.clock.isFullyIdle { try self.source.flush() }
        self.channel.pass(watermark, isIdle: self.clock.isFullyIdle)
    }

    package func pass(clock now: Int64) throws(EngineError) { try self.flush(before: .tick(now)) }
    package func pass(_ notice: StreamNotice) { self.channel.broadcast(.notice(notice)) }
    package func barrier(_ checkpoint: Int64) throws(EngineError) { try self.flush(before: .barrier(checkpoint)) }
    package func end() throws(EngineError) { try self.flush(before: .end) }

    private func flush(before element: StreamElement) throws(EngineError) {
        try self.source.flush()
        self.channel.broadcast(element)
    }

    package var isFull: Bool { !self.channel.isEmpty }
    package func takeReady() -> [RoutedElement] { self.channel.takeReady() }

    // MARK: Diagnostics

    package var metrics: StreamMapMetrics {
        var metrics = self.counted
        metrics.steps = self.source.steps
        // A message without a row, such as a tombstone in an append-only table, is filtered by its format.
        metrics.steps.filtered += max(0, metrics.records - metrics.rejected - metrics.pairs)
        return metrics
    }

    package func refillProbe() {}
    package var rejectedExamples: [RejectedRecord] { self.examples.records }
    package var gathered: GatheredMetrics { GatheredMetrics() }

    package var flow: StepFlow {
        var flow = self.source.sample
        (flow.received, flow.passed) = (Int64(self.metrics.records), Int64(self.metrics.pairs))
        return flow
    }
}
