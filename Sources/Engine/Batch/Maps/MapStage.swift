package import ConnectorKit
internal import CKernels
internal import FluentSyntax
package import JobPlan

/// A subtask that decodes blocks and runs the map over their records, either before a shuffle or in a job without one.
///
/// ## Order of calls
/// For each split, call `beginSplit` if the split's location matters. Then call `begin` with each block in turn,
/// followed by `step` until it returns false. Then call `endSplit`.
///
/// After the last split, call `finish` once. After any call, `takeReady` returns the batches that are full. Call
/// `discard` at any time to abort.
package struct MapStage: ~Copyable {
    private var machine: Machine<MapOutput>
    private let function: MapCall
    private var kernel: MapKernel?
    private var decoder: RecordDecoder
    private let policy: RecordPolicy
    private let deadLetters: (any SinkWriter)?
    private var runsKernels = false
    private var recordCount = 0
    private var rejectedCount = 0
    private var deadLetterParts: [SinkPart] = []

    /// The first records that were rejected, for the summary.
    package var rejectedExamples: [RejectedRecord] { self.examples.records }
    private var examples = RejectedExamples()

    /// The input records that were found to emit values of the wrong type for the aggregates.
    package private(set) var misfits: [MisfitRecord] = []
    private static let misfitLineBytes = 160
    private static let recordsPerStep = 64
    private static let batchesPerStep = 16

    init(
        machine: consuming Machine<MapOutput>,
        function: MapCall,
        kernel: consuming MapKernel?,
        decoder: consuming RecordDecoder,
        policy: RecordPolicy,
        deadLetters: (any SinkWriter)?
    ) {
        self.machine = machine
        self.function = function
        self.kernel = kernel
        self.decoder = decoder
        self.policy = policy
        self.deadLetters = deadLetters
    }

    /// Makes long-running user functions abort when the job is cancelled.
    package mutating func stop(when isCancelled: @escaping @Sendable () -> Bool) {
        self.machine.stop(when: isCancelled)
    }

    package var metrics: MapMetrics {
        var metrics = MapMetrics()
        metrics.records = self.recordCount
        metrics.pairs = self.machine.host.pairCount
        metrics.rejected = self.rejectedCount
        (metrics.shuffledRows, metrics.shuffledBytes) = self.machine.host.shuffled
        return metrics
    }

    /// The output parts that this subtask wrote, if the job has no shuffle.
    package var parts: [SinkPart] { self.machine.host.parts }

    /// The dead-letter output parts that this subtask wrote.
    package var deadLetterPartsWritten: [SinkPart] { self.deadLetterParts }

    /// Returns the counters of the records that were processed since the previous call.
    package mutating func takeCounters() -> JobCounters { self.machine.host.counters.take() }

    /// Starts a new split.
    package mutating func beginSplit(at place: SplitPlace?) {
        self.decoder.setPlace(place)
        self.machine.host.context.begin(nil, reader: nil, origin: SplitOrigin(sourceName: "", place: place))
    }

    /// Starts a block, which must remain unchanged until ``step()`` returns false.
    package mutating func begin(_ block: SourceBlock, of split: Split) {
        self.runsKernels = false
        let base = unsafe UnsafePointer(block.base.assumingMemoryBound(to: UInt8.self))
        if block.exceededLimit == nil, !self.decoder.unescapes,
            let accepts = unsafe self.kernel?.accepts(base, count: block.count), accepts
        {
            let lines = unsafe weir_line_statistics(base, block.count)
            self.recordCount += Int(lines.newlines)
            if unsafe base[block.count - 1] != UInt8(ascii: "\n") { self.recordCount += 1 }
            unsafe self.kernel?.begin(
                base,
                count: block.count,
                hasCarriageReturns: lines.carriage_returns != 0,
                into: &self.machine.host
            )
            self.runsKernels = true
        }
        self.decoder.begin(block, of: split)
    }

    /// Processes a few records of the block, so that cancellation is noticed promptly.
    ///
    /// Returns false at the end of the block.
    package mutating func step() throws(EngineError) -> Bool {
        if self.runsKernels {
            for _ in 0..<Self.batchesPerStep {
                guard try self.runKernels() else {
                    try self.noteMisfits()
                    return false
                }
            }
            return true
        }
        for _ in 0..<Self.recordsPerStep {
            guard try self.nextRecord() else {
                try self.noteMisfits()
                return false
            }
            if self.machine.host.isFull { return true }
        }
        return true
    }

    /// Saves the input lines that emitted values of the wrong type for an aggregate, for use in the error message.
    ///
    /// Call this while the input block is still available.
    private mutating func noteMisfits() throws(EngineError) {
        guard self.machine.host.misfits.isWanted else { return }
        try self.machine.host.drainPairs()
        self.machine.host.noteRecord(at: nil)
        for misfit in self.machine.host.misfits.found[self.misfits.count...] {
            let record = MisfitRecord(
                group: misfit.group,
                value: misfit.value,
                place: RecordPlace(resource: self.decoder.place.resource, offset: misfit.offset),
                line: self.decoder.line(at: misfit.offset, byteLimit: Self.misfitLineBytes)
            )
            self.misfits.append(record)
        }
    }

    /// Runs the kernels over one batch, and the register machine over any records that the kernels cannot handle.
    ///
    /// Returns false at the end of the block.
    private mutating func runKernels() throws(EngineError) -> Bool {
        let records: [BailedRecord]?
        do {
            records = try self.kernel?.nextBatch(into: &self.machine.host)
        } catch {
            if let failure = self.machine.host.failure { throw failure }
            if error.code == .cancelled { throw .cancelled }
            throw .evaluation(error, self.decoder.place)
        }
        guard let records else { return false }
        for record in records {
            self.decoder.seek(to: record.range.lowerBound)
            self.machine.host.repeatedCount = record.emittedCount
            _ = try self.nextRecord()
            // The record was already counted when the block's lines were counted.
            self.recordCount &-= 1
            self.machine.host.repeatedCount = 0
        }
        // Pairs from kernels are not attributed to individual records.
        if !records.isEmpty { self.machine.host.noteRecord(at: nil) }
        if self.kernel != nil { try self.machine.host.commitPairs() }
        return true
    }

    /// Finishes the split after its last block has been processed.
    package mutating func endSplit() throws(EngineError) {
        self.decoder.endResource()
        while try self.nextRecord() {}
        try self.noteMisfits()
    }

    /// Decodes a record and runs the map over it.
    ///
    /// Returns false at the end of the block.
    private mutating func nextRecord() throws(EngineError) -> Bool {
        self.machine.beginRecord()
        self.machine.host.beginRecord()
        let mark = self.machine.host.pairs.mark
        do {
            guard try self.decoder.next(in: &self.machine.workspace.arena) else { return false }
            self.recordCount &+= 1
            self.machine.host.noteRecord(at: self.decoder.recordOffset)
            try self.call()
            if self.machine.host.hasEmittedTooMuch { throw self.machine.host.emittedTooMuch }
        } catch let error as EvaluationError {
            if error.code == .cancelled { throw .cancelled }
            try self.reject(mark, reason: error.code.message, range: error.range) { place in .evaluation(error, place) }
            return true
        } catch let error as FatalDecodingError {
            throw .unreadable(resource: self.decoder.place.resource, reason: error.reason)
        } catch {
            self.recordCount &+= 1
            try self.reject(mark, reason: "\(error)", range: nil) { place in
                .undecodable(reason: "\(error)", place)
            }
            return true
        }
        if self.machine.host.counters.hasPending {
            do { try self.machine.host.counters.commit() } catch { throw .evaluation(error, self.decoder.place) }
        }
        try self.machine.host.commitPairs()
        return true
    }

    @inline(__always)
    private mutating func call() throws(EvaluationError) {
        switch self.function {
        case .record(let function):
            _ = try self.machine.call(function, self.decoder.record)
        case .keyAndRecord(let function):
            _ = try self.machine.call(function, self.decoder.key, self.decoder.record)
        case .fields(let function, let whole, let takesKey):
            guard self.decoder.hasFields else { return try self.callWhole(whole, takesKey: takesKey) }
            try self.callFields(function, takesKey: takesKey)
        }
    }

    /// Calls the map with the record's fields.
    ///
    /// Up to three fields are passed without an array.
    @inline(__always)
    private mutating func callFields(_ function: FunctionIndex, takesKey: Bool) throws(EvaluationError) {
        if takesKey {
            _ = try self.machine.call(function, [self.decoder.key] + self.decoder.fields)
            return
        }
        switch self.decoder.fieldCount {
        case 1: _ = try self.machine.call(function, self.decoder.field(0))
        case 2: _ = try self.machine.call(function, self.decoder.field(0), self.decoder.field(1))
        case 3:
            let first = self.decoder.field(0)
            _ = try self.machine.call(function, first, self.decoder.field(1), self.decoder.field(2))
        default: _ = try self.machine.call(function, self.decoder.fields)
        }
    }

    private mutating func callWhole(_ function: FunctionIndex, takesKey: Bool) throws(EvaluationError) {
        if takesKey {
            _ = try self.machine.call(function, self.decoder.key, self.decoder.record)
        } else {
            _ = try self.machine.call(function, self.decoder.record)
        }
    }

    /// Retracts the pairs and increments of the record, and then fails or continues according to the error policy.
    private mutating func reject(
        _ mark: PairBuffer.Mark,
        reason: String,
        range: SourceRange?,
        error: (RecordPlace) -> EngineError
    ) throws(EngineError) {
        if let failure = self.machine.host.failure { throw failure }
        let place = self.decoder.place
        guard self.policy.passes(over: error(place)) else { throw error(place) }
        self.machine.host.pairs.truncate(to: mark)
        self.machine.host.counters.rollBack()
        self.rejectedCount += 1
        let record = RejectedRecord(place: place, bytes: self.decoder.rawBytes.array, reason: reason, range: range)
        self.examples.add(record)
        guard let deadLetters = self.deadLetters else { return }
        var line = ByteBuffer()
        record.append(to: &line)
        do {
            let bytes = line.bytes
            unsafe try deadLetters.write(UnsafeRawBufferPointer(start: bytes.start, count: bytes.count))
        } catch {
            throw .connector(error)
        }
    }

    /// Flushes all buffered output, so that the splits read so far are fully processed.
    package mutating func flush() throws(EngineError) { try self.machine.host.passOn() }

    package mutating func finish() throws(EngineError) {
        try self.machine.host.finish()
        guard let deadLetters = self.deadLetters else { return }
        do {
            self.deadLetterParts.append(try deadLetters.finish())
        } catch {
            throw .connector(error)
        }
    }

    /// Aborts the stage and removes the output that it has written.
    package mutating func discard() {
        self.machine.host.discard()
        self.deadLetters?.discard()
    }

    package mutating func takeReady() -> [RoutedBatch] { self.machine.host.takeReady() }
}

/// The calling convention of the map function.
enum MapCall {
    case record(FunctionIndex)
    case keyAndRecord(FunctionIndex)
    /// The function takes the record's fields as separate arguments.
    ///
    /// `whole` is called instead if a record has no fields.
    case fields(FunctionIndex, whole: FunctionIndex, takesKey: Bool)
}

/// The metrics of a map subtask.
package struct MapMetrics: Hashable, Sendable {
    package var records = 0
    package var pairs = 0
    package var rejected = 0

    /// The number of rows sent to the reduce stage, and the size of their batches in bytes.
    package var shuffledRows = 0
    package var shuffledBytes = 0

    package init() {}
}
