package import ConnectorKit
internal import FluentSyntax
internal import JobPlan
internal import MemoryShare
internal import WireFormat

/// The map stage of one stream subtask, which decodes, timestamps and maps records, and then pre-aggregates them by
/// time slice and key.
///
/// Call `addSplit` for each split. To process a block, call `begin` and then call `step` until it returns false. Call
/// `endSplit` after a split's last block. `advance`, `barrier` and `end` may be called between blocks or between two
/// steps of a block. After each call, `takeReady` returns the elements to send, in order.
package struct StreamMapStage: ~Copyable {
    var machine: Machine<StreamMapHost>
    let functions: StreamFunctions
    let decode: DecodeStep
    let policy: RecordPolicy
    let windows: StreamWindows
    private(set) var decoders: [SplitDecoder] = []
    private var splitPlaces: [SplitPlace?] = []

    /// The decoder for message-based splits, whose records arrive one at a time.
    let messageDecoder: SplitDecoder
    var context: StageContext
    private var splitNames: [String] = []
    private(set) var splitRanks: [UInt32] = []
    /// The position of the current record.
    var position: MergePosition = .first
    package var clock: WatermarkTracker
    var input = StreamMapInput.none

    var tables: OpenTables
    private let tableBytesLimit: Int

    /// The time slice that the buffered key-value pairs belong to.
    ///
    /// `pairTimes` holds their event times if the aggregates need them.
    private(set) var span = SliceSpan.none
    var pairTimes: [Int64] = []
    var rows: RowOutput

    /// Whether the last record with metadata was routed by an integer, which a tombstone must then follow.
    var hasIntegerKeys = false
    var ready: [RoutedElement] = []
    var readyBytes = 0

    package internal(set) var sentWatermark = WatermarkTracker.none
    var hasSentIdle = false
    var buffer = ByteBuffer()
    var kernel: LineKernel

    /// Scratch space for building the aggregate states of records that are sent individually.
    var scratch: SliceBox
    var scratchCount = 0
    static let scratchLimit = 1_024

    package internal(set) var metrics = StreamMapMetrics()
    var examples = RejectedExamples()
    var probe: RecordProbe

    /// The tap of a source's records, or nil if the stage follows another one.
    package var tap: RecordTap?

    /// The pending lines for the dead-letter sink.
    package let deadLetters: OutputBlock?
    static let recordsPerStep = 64

    /// The memory limit for pre-aggregated time slices that stay buffered because no window needs them yet.
    static let heldBytesLimit = 256 << 20
    private static let fullBytes = 1 << 20

    init(
        machine: consuming Machine<StreamMapHost>,
        functions: StreamFunctions,
        decode: DecodeStep,
        policy: RecordPolicy,
        windows: StreamWindows,
        routing: Routing,
        limits: StreamLimits,
        deadLetters: OutputBlock?
    ) {
        self.context = StageContext(
            machine.host.context,
            areUsed: functions.usesRecordContext,
            output: functions.output
        )
        self.probe = RecordProbe(functions.probe)
        self.kernel = LineKernel(functions.formatsRecords ? functions.lineProgram : nil)
        self.messageDecoder = SplitDecoder(decode, warnings: machine.workspace.limits.warnings)
        self.machine = machine
        self.functions = functions
        self.decode = decode
        self.policy = policy
        self.windows = windows
        self.clock = WatermarkTracker(limits.order)
        self.tableBytesLimit = limits.tableBytes
        self.tables = OpenTables(windows.layout, routing: routing)
        self.rows = RowOutput(routing: routing, batchBytes: limits.batchBytes)
        self.scratch = SliceBox(windows.layout)
        self.deadLetters = deadLetters
    }

    /// Adds a split and returns its index.
    ///
    /// `latest` is the highest event time observed in the split, or the first time expected from it. Splits can be
    /// very numerous, so those of messages share one decoder, and a file has its own only while it is being read.
    package mutating func addSplit(named name: String, latest: Int64, origin: SplitOrigin? = nil) -> Int {
        self.splitNames.append(name)
        self.splitRanks.append(origin?.rank ?? 0)
        self.context.addSplit(origin)
        self.splitPlaces.append(origin?.place)
        self.decoders.append(self.messageDecoder)
        return self.clock.addSplit(latest: latest)
    }

    private mutating func ownDecoder(of split: Int) -> SplitDecoder {
        if self.decoders[split] === self.messageDecoder {
            let warnings = self.machine.workspace.limits.warnings
            self.decoders[split] = SplitDecoder(self.decode, place: self.splitPlaces[split], warnings: warnings)
        }
        return self.decoders[split]
    }

    /// Frees the decoder of a split that has ended, or that will be opened again at the start of a line.
    package mutating func releaseSplit(_ number: Int) { self.decoders[number] = self.messageDecoder }

    mutating func replaceSplit(_ number: Int, named name: String, latest: Int64, origin: SplitOrigin?) {
        self.splitNames[number] = name
        self.context.replaceSplit(number, origin)
        self.clock.replaceSplit(number, latest: latest)
    }

    package func splitName(_ number: Int) -> String { self.splitNames[number] }

    /// Skips a split's records before the given position, because they have already been read.
    package mutating func skipRecords(before position: Int64, of split: Int) {
        if position > 0 { self.ownDecoder(of: split).firstOffset = position }
    }

    /// Returns the split's resume position, which is one byte after the start of the last processed record.
    package func positionAfterLastRecord(of split: Int) -> Int64 { self.decoders[split].recordOffset + 1 }

    /// Emits the final watermark, which fires every window.
    package mutating func endTime() {
        self.drain()
        self.sentWatermark = WatermarkTracker.end
        self.ready.append(RoutedElement(destination: nil, element: .watermark(WatermarkTracker.end)))
    }

    /// Restores the watermark from a checkpoint.
    ///
    /// If it was the final watermark, it will be sent again.
    package mutating func restore(sentWatermark: Int64) { self.sentWatermark = min(sentWatermark, .max - 1) }

    /// Returns the offset of the next unread line in the given split, whose current block must be line-based.
    package func positionOfNextLine(of split: Int) -> Int64 { self.decoders[split].nextLineOffset }

    /// The number of messages processed in the current block, or 0 if there is no block of messages.
    package var processedMessageCount: Int {
        guard case .messages(_, let next) = self.input else { return 0 }
        return next
    }

    /// Starts processing a block from the given split.
    ///
    /// The block must remain unchanged until ``step()`` returns false.
    package mutating func begin(_ block: SourceBlock, of split: Split, number: Int) {
        self.context.beginBlock(of: number)
        self.ownDecoder(of: number).decoder.begin(block, of: split)
        self.input = .block(split: number)
    }

    /// Processes a bounded number of records from the current block.
    ///
    /// - Returns: False when the block is exhausted.
    package mutating func step() throws(EngineError) -> Bool {
        guard let tap = self.tap, tap.isWatched else { return try self.takeRecords() }
        return try self.step(offeringTo: tap)
    }

    mutating func takeRecords() throws(EngineError) -> Bool {
        var left = Self.recordsPerStep
        if self.probe.isDue(pairs: self.metrics.pairs), try !self.examineRecords(&left) { return false }
        while left > 0 {
            let isDecoded = self.windows.isOfRecords ? try self.takeKnownRecords(&left) : self.takePlainRecords(&left)
            guard left > 0 else { break }
            left -= 1
            guard try isDecoded ? self.processDecoded() : self.nextRecord() else {
                self.takePairs()
                self.input = .none
                return false
            }
        }
        return true
    }

    /// Whether the pending output should be sent before more input is processed.
    package var isFull: Bool { self.readyBytes + self.rows.readyBytes > Self.fullBytes }

    /// Finishes a split after its last block has been processed.
    package mutating func endSplit(_ number: Int) throws(EngineError) {
        self.context.beginBlock(of: number)
        self.ownDecoder(of: number).decoder.endResource()
        self.input = .block(split: number)
        while try self.nextRecord() {}
        self.takePairs()
        self.input = .none
        self.clock.finish(number)
        self.releaseSplit(number)
    }

    /// Processes the record that the block's decoder has already decoded.
    private mutating func processDecoded() throws(EngineError) -> Bool {
        guard case .block(let split) = self.input else { return false }
        self.beginDecoded()
        try self.processDecoded(self.decoders[split], split: split, sourceTime: nil)
        return true
    }

    mutating func nextRecord() throws(EngineError) -> Bool {
        switch self.input {
        case .none:
            return false
        case .block(let split):
            return try self.process(self.decoders[split], split: split, sourceTime: nil) { decoder, arena in
                try decoder.next(in: &arena)
            }
        case .messages(let block, let next):
            guard next < block.count else { return false }
            self.input = .messages(block, next: next + 1)
            return try self.process(block[next])
        case .records(let records, let next):
            guard next < records.count else { return false }
            self.input = .records(records, next: next + 1)
            return try self.process(records, next)
        }
    }

    /// Processes a record that a keyed stage emitted.
    private mutating func process(_ records: EmittedRecords, _ index: Int) throws(EngineError) -> Bool {
        // Only a sink takes records that the other edges do not.
        guard records.isTaken(index, by: -1) else { return true }
        let time = records.time(index)
        self.position = records.position(index)
        if let metadata = records.metadata(index), try self.takeTombstone(metadata, time: time) { return true }
        let place = RecordPlace(resource: self.splitNames[0], offset: Int64(index))
        // Lateness depends on the slice, which must be that of this record and not of the previous one.
        self.beginTime(time)
        let isLate = self.isPossiblyLate(time)
        return try self.process(self.messageDecoder, split: 0, sourceTime: time) { decoder, arena in
            try decoder.decode(encoded: records.record(index), at: place, writesText: isLate, in: &arena)
            return true
        }
    }

    private mutating func process(_ message: StreamMessage) throws(EngineError) -> Bool {
        guard let value = unsafe message.value else {
            try self.processTombstone(message)
            return true
        }
        let split = self.context.begin(message)
        if self.context.changesFields(at: split) { self.messageDecoder.decoder.setPlace(self.context.place) }
        let name = self.splitNames[split]
        // An empty message of CSV has no record, but does not end the block.
        _ = try self.process(self.messageDecoder, split: split, sourceTime: message.timestamp) {
            decoder,
            arena in
            let place = RecordPlace(resource: name, offset: message.position)
            guard message.isEncodedValue else {
                return try unsafe decoder.decode(value, at: place, exceededLimit: message.exceededLimit, in: &arena)
            }
            try unsafe decoder.decode(stored: value, at: place, in: &arena)
            return true
        }
        while self.messageDecoder.decoder.isInMessage {
            _ = try self.process(self.messageDecoder, split: split, sourceTime: message.timestamp) { decoder, arena in
                try decoder.nextOfMessage(in: &arena)
            }
        }
        return true
    }

    private mutating func process(
        _ box: SplitDecoder,
        split: Int,
        sourceTime: Int64?,
        decode: (inout RecordDecoder, inout Arena) throws -> Bool
    ) throws(EngineError) -> Bool {
        self.machine.workspace.arena.reset()
        self.beginDecoded()
        do {
            guard try decode(&box.decoder, &self.machine.workspace.arena) else { return false }
        } catch {
            try self.reject(box, error)
            self.metrics.undecodable += 1
            return true
        }
        try self.processDecoded(box, split: split, sourceTime: sourceTime)
        return true
    }

    /// Resets the per-record limits for the next record, keeping the values that were already decoded from it.
    @inline(__always)
    mutating func beginDecoded() {
        self.machine.beginCalls()
        self.machine.host.beginRecord()
        self.context.mark()
        self.machine.host.setMark()
    }

    private mutating func processDecoded(
        _ box: SplitDecoder,
        split: Int,
        sourceTime: Int64?
    ) throws(EngineError) {
        do {
            if box.firstOffset > 0, box.recordOffset < box.firstOffset { return }
            self.metrics.records += 1
            let time = try self.time(box, sourceTime)
            if self.clock.observe(time, in: split) { self.clock.findings.setPlace(box.place) }
            self.setPosition(in: split)
            try self.map(box, time: time)
        } catch {
            try self.reject(box, error)
        }
    }

    @inline(__always)
    mutating func map(_ box: SplitDecoder, time: Int64) throws(EvaluationError) {
        self.context.setTime(time)
        self.beginTime(time)
        // Set the mark again, because pairs from another slice may have been flushed in the meantime.
        self.machine.host.setMark()
        try self.functions.callMap(&self.machine, box)
        if self.machine.host.hasEmittedTooMuch { throw self.machine.host.emittedTooMuch }
        self.endRecord(box, time: time)
    }

    /// Flushes the buffered pairs if the given event time belongs to a different time slice.
    private mutating func beginTime(_ time: Int64) {
        guard !self.span.contains(time), case .sliced(let grid) = self.windows.kind else { return }
        self.takePairs()
        self.span = grid.span(of: time)
    }

    @inline(__always)
    mutating func endRecord(_ box: SplitDecoder, time: Int64) {
        let first = self.machine.host.markCount
        let count = self.machine.host.pairs.count
        guard count > first else { return self.metrics.steps.filtered += 1 }
        self.metrics.pairs += count - first
        let isLate = self.isPossiblyLate(time)
        if isLate { self.clock.noteLate(time, at: box.place) }
        if !self.windows.isAggregated || isLate {
            let trailer = self.context.carriesMetadata ? self.currentMetadata() : isLate ? box.rawBytes : nil
            for index in first..<count { self.ship(index, time: time, record: trailer) }
            self.metrics.steps.sent += count - first
            return self.machine.host.truncateToMark()
        }
        if !self.span.isInWindow {
            self.metrics.steps.filtered += 1
            return self.machine.host.truncateToMark()
        }
        if self.windows.layout.needsTimes {
            while self.pairTimes.count < count { self.pairTimes.append(time) }
        }
        if self.machine.host.isFull { self.takePairs() }
    }

    // This is `mutating` only because the compiler takes seconds to check a borrow of so large a struct.
    /// Returns whether a window containing the record may already have fired.
    @inline(__always)
    mutating func isPossiblyLate(_ time: Int64) -> Bool {
        guard self.sentWatermark != WatermarkTracker.none else { return false }
        return (self.windows.isAggregated ? self.span.firstWindowEnd - 1 : time) <= self.sentWatermark
    }

    /// The kind of content in the batches that are being filled.
    enum OpenForm: Equatable {
        case timed
        case slice(Int64)
    }

    private(set) var openForm = OpenForm.timed

    // MARK: Slices

    mutating func takePairs() {
        let count = self.machine.host.pairs.count
        guard count > 0 else { return }
        self.tables.add(count, of: self.machine.host, times: self.pairTimes, slice: self.span.start)
        self.metrics.steps.sent += count
        self.machine.host.removeAll()
        self.pairTimes.removeAll(keepingCapacity: true)
        guard self.tables.bytes > MemoryShare.scaled(self.tableBytesLimit) || self.tables.areFutile else { return }
        self.drain()
    }

    /// Starts passing tables downstream by reference, which requires the whole next stage to be in this process.
    package mutating func handOverTables() { self.tables.handOver() }

    /// Sends every time slice that starts at or before the given time, oldest first.
    mutating func drainSlices(upTo time: Int64) {
        if self.tables.areHandedOver { self.flushRows(as: .timed) }
        for (destination, tables) in self.tables.takeShipped(through: time) {
            self.metrics.shippedRows += tables.rowCount
            self.readyBytes += tables.byteCount
            self.ready.append(RoutedElement(destination: destination, element: .tables(tables)))
        }
        while let slice = self.tables.removeFirst(through: time) {
            self.flushRows(as: .slice(slice.start))
            for case let box? in slice.boxes { box.table.appendRows(to: &self.rows, through: &self.buffer) }
            self.flushRows(as: .timed, recordCounts: slice.recordCounts)
        }
    }

    /// Sends the partially filled batches and sets the content kind for subsequent batches.
    mutating func flushRows(as form: OpenForm, recordCounts: [Int] = []) {
        self.rows.flush()
        // The first batch of a slice carries all the records that were merged for its destination.
        var merged = recordCounts
        for batch in self.rows.ready where !merged.isEmpty { merged[batch.destination] -= batch.batch.rowCount }
        for batch in self.rows.takeReady() {
            self.metrics.shippedRows += batch.batch.rowCount
            self.readyBytes += batch.batch.count
            let element: StreamElement =
                switch self.openForm {
                case .timed: .timed(batch.batch)
                case .slice(let start):
                    .slice(start, batch.batch.fitted(), merged: exchange(&merged[batch.destination], with: 0))
                }
            self.ready.append(RoutedElement(destination: batch.destination, element: element))
        }
        self.openForm = form
    }

    /// Sends the buffered records that are not aggregated.
    package mutating func flushRecords() { self.flushRows(as: .timed) }

    /// Sends all buffered data.
    ///
    /// It is called before a barrier and at the end of the input.
    package mutating func drain() {
        self.takePairs()
        self.drainSlices(upTo: .max)
        self.flushRows(as: .timed)
    }
}
