package import WireFormat

/// The input of a stage that has arrived but is not due yet.
struct WaitingInput {
    /// The sorter, or nil if the stage has no state in which records could wait.
    let sorter: RecordSorter?
    var frontier: MergePosition
    /// A batch that has not been added to the sorter yet.
    var received: RecordBatch?
    /// The watermark that takes effect after the records that it has made due.
    var watermark: Int64 = WatermarkTracker.none
    /// Whether the stage's current batch comes from the sorter.
    var isReleasing: Bool = false
}

/// The order in which a keyed stage takes its records, timers and watermarks.
extension ProcessStage where Store: ~Copyable {
    private var isSorting: Bool {
        guard let isEmpty = self.waiting.sorter?.isEmpty else { return false }
        return !isEmpty || self.settings.isOrdered || self.settings.merges && self.waiting.frontier != .last
    }

    /// Accepts a batch of records, which subsequent calls to ``step()`` process.
    package mutating func receive(_ batch: RecordBatch) {
        if self.isSorting { self.waiting.received = batch } else { self.begin(batch, isReleased: false) }
    }

    private mutating func begin(_ batch: RecordBatch, isReleased: Bool) {
        (self.batch, self.offset, self.waiting.isReleasing) = (batch, 0, isReleased)
        self.joining.prefetchedOffset = 0
    }

    /// Advances the watermark.
    ///
    /// Subsequent calls to ``step()`` process the records and fire the timers that are due.
    package mutating func advance(to watermark: Int64) {
        self.waiting.watermark = max(self.waiting.watermark, watermark)
        if !self.isSorting { self.applyWatermark() }
    }

    /// Advances the position up to which the stored input has arrived.
    package mutating func advance(to frontier: MergePosition) { self.waiting.frontier = frontier }

    /// The frontier of the emitted records once ``step()`` has returned false.
    ///
    /// The records of an ordered stage are followed by a watermark that covers them, so it needs no frontier.
    package var outputFrontier: MergePosition { self.settings.isOrdered ? .first : self.waiting.frontier }

    private mutating func applyWatermark() {
        let watermark: Int64 = self.waiting.watermark
        if watermark == WatermarkTracker.end { self.clockTimers?.beginRound(upTo: .max, watermark: self.watermark) }
        self.watermark = max(self.watermark, watermark)
    }

    /// Whether the stage is between two records, so that the remaining input can be checkpointed separately.
    ///
    /// This is false while a record is partially joined, and while records have left the sorter.
    package var isBetweenRecords: Bool {
        !self.joining.isOpen && self.waiting.received == nil && !(self.waiting.isReleasing && self.batch != nil)
    }

    /// Makes the next waiting records current, or applies the watermark after them, and returns false if neither is due.
    mutating func releaseSome() throws(EngineError) -> Bool {
        if let batch = self.waiting.received.take() { try self.waiting.sorter?.add(batch) }
        let due = MergePosition(passedBy: max(self.waiting.watermark, self.watermark))
        // A long release must not accumulate the states that have expired.
        if self.settings.isOrdered, self.watermark != WatermarkTracker.none, self.waiting.watermark > self.watermark,
            try self.dropSome()
        {
            return true
        }
        let limit: MergePosition = self.settings.isOrdered ? due : max(due, self.waiting.frontier)
        if let batch = try self.waiting.sorter?.next(through: limit) {
            self.begin(batch, isReleased: true)
            return true
        }
        guard self.waiting.watermark > self.watermark else { return false }
        self.applyWatermark()
        return true
    }

    /// Advances an ordered stage to just before a record, and returns whether timers must fire first.
    mutating func reach(_ time: Int64) throws(EngineError) -> Bool {
        self.emitted.position = MergePosition(time: time, rank: self.emitted.position.rank)
        guard time - 1 > self.watermark else { return false }
        self.watermark = time - 1
        guard self.operation.hasTimers else { return false }
        self.hasDueTimer = try self.spilling { store throws(SpillError) in try store.nextTimer(upTo: time - 1) } != nil
        return self.hasDueTimer
    }

    /// Returns whether an ordered stage can process a record, which is late unless its key has seen nothing newer.
    mutating func admit(_ record: Bytes, at time: Int64, of key: StateKey) throws(EngineError) -> Bool {
        if time <= self.watermark {
            guard let history = self.history else {
                self.lateCount += 1
                try Array(StageDeadLetter(records: [record], reason: "").text.utf8).withBytes {
                    text throws(EngineError) in
                    try LateRecord(key: key, time: time, states: record, text: text).append(to: self.late)
                }
                return false
            }
            var spans: [ClosedRange<Int64>] = [(time + 1)...Int64.max]
            // The state that the record would have found may have expired since.
            if let ttl = self.operation.timeToLive, self.store.state(of: key) == nil {
                spans.append((time - ttl + 1)...min(time, self.watermark - ttl + 1))
            }
            for times in spans {
                let isForgotten: Bool = history.hasForgotten(times)
                if !isForgotten, try !history.contains(key, times: times) { continue }
                try self.refuse(record, at: time, of: key, isForgotten ? .forgotten : .disordered)
                return false
            }
        }
        try self.history?.append(key, time: time)
        return true
    }

    /// Returns the earliest event time of a record that the stage may still emit without further input.
    package mutating func earliestOutput() throws(EngineError) -> Int64 {
        var earliest: Int64 = self.waiting.sorter?.firstTime ?? .max
        guard self.operation.hasTimers, self.watermark != WatermarkTracker.end else { return earliest }
        if try self.clockTimers?.first(upTo: .max) != nil { earliest = min(earliest, self.watermark + 1) }
        let timer: KeyedTimer? = try self.spilling { store throws(SpillError) in try store.nextTimer(upTo: earliest) }
        return timer?.time ?? earliest
    }
}
