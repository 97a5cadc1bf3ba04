internal import ConnectorKit
internal import FluentSyntax
internal import JobPlan

/// The messages without a value, each of which marks the deletion of its key.
extension StreamMapStage {
    /// Maps a tombstone as a nil record if the program has asked for that, and otherwise applies the edge's rule.
    @inline(never)
    mutating func processTombstone(_ message: StreamMessage) throws(EngineError) {
        let split = self.context.begin(message)
        let name = self.splitName(split)
        self.metrics.records += 1
        self.setPosition(in: split)
        guard self.context.deliversTombstones() else { return try self.applyRule(to: message, in: split) }
        let box = self.messageDecoder
        self.machine.workspace.arena.reset()
        self.beginDecoded()
        do {
            self.buffer.removeAll()
            try ValueCodec.encode(Value.nil, into: &self.buffer)
            let place = RecordPlace(resource: name, offset: message.position)
            let encoded = self.buffer.bytes
            try box.decoder.decode(encoded: encoded, at: place, writesText: true, in: &self.machine.workspace.arena)
            let time = try self.timeOfTombstone(message, in: split)
            if time == 1, self.functions.time != nil { self.reportUntimedTombstone(of: name) }
            try self.map(box, time: time)
        } catch {
            try self.reject(box, error)
        }
    }

    private mutating func applyRule(to message: StreamMessage, in split: Int) throws(EngineError) {
        let rule: TombstoneRule = self.functions.output.tombstones
        guard rule != .skip, unsafe message.key != nil else { return self.metrics.steps.filtered += 1 }
        guard rule != .undecided else {
            throw .unreadable(
                resource: self.splitName(split),
                reason: "the message at offset \(message.position) is a tombstone, and the stream selects records or "
                    + "replaces their keys before it writes a topic, so a forwarded key could leak and a skipped one "
                    + "would stay; add :tombstones false to the source to skip tombstones, or :tombstones true to "
                    + "receive them as nil"
            )
        }
        let time: Int64
        do { time = try self.timeOfTombstone(message, in: split) } catch {
            return try self.reject(self.messageDecoder, error)
        }
        guard let metadata = self.context.metadata(of: message, isTombstone: true) else {
            return self.metrics.steps.filtered += 1
        }
        try self.forwardTombstone(metadata, time: time)
    }

    /// Forwards a record from an earlier stage if its metadata marks it as a tombstone, and returns whether it does.
    mutating func takeTombstone(_ metadata: Bytes, time: Int64) throws(EngineError) -> Bool {
        guard MessageMetadata(metadata)?.isTombstone == true else { return false }
        self.metrics.records += 1
        try self.forwardTombstone(metadata, time: time)
        return true
    }

    /// Sends a tombstone past the steps of the edge, or counts it if no sink after the edge needs it.
    @inline(never)
    private mutating func forwardTombstone(_ metadata: Bytes, time: Int64) throws(EngineError) {
        guard case .forward(let isKeyed) = self.functions.output.tombstones else {
            return self.metrics.steps.filtered += 1
        }
        var key = Value.nil
        // Records whose key is that of their message take this route too, so the tombstone does not overtake them.
        if isKeyed, let text = MessageMetadata(metadata)?.key {
            let number: Int64? = self.hasIntegerKeys ? Int64(text.string) : nil
            key = number.map { Value($0) } ?? Value(.string, text: text)
        }
        self.machine.host.setMark()
        do { try self.machine.host.emit(key: key, value: .nil) } catch {
            return try self.reject(self.messageDecoder, error)
        }
        let hadIntegerKeys = self.hasIntegerKeys
        self.ship(self.machine.host.markCount, time: time, record: metadata)
        self.hasIntegerKeys = hadIntegerKeys
        self.machine.host.truncateToMark()
        self.metrics.pairs += 1
        self.metrics.steps.sent += 1
    }

    private mutating func reportUntimedTombstone(of name: String) {
        self.machine.workspace.limits.warnings?.report(.untimedTombstone) {
            "a tombstone precedes the first record of \(name), so its event time is the start of 1970; remove "
                + ":time to use the timestamps of the messages"
        }
    }

    private mutating func timeOfTombstone(_ message: StreamMessage, in split: Int) throws -> Int64 {
        guard self.functions.time == nil else {
            // `:time` has no record to read, and the message's timestamp could move the watermark past later records.
            let earliest = min(self.sentWatermark, SliceGrid.timeLimit - 1) + 1
            let time: Int64 = min(max(self.clock.latest(of: split), earliest), SliceGrid.timeLimit)
            // A sink would replace the time 0 with the current time.
            return max(time, 1)
        }
        let box = self.messageDecoder
        let time = try self.time(box, message.timestamp)
        if self.clock.observe(time, in: split) { self.clock.findings.setPlace(box.place) }
        return time
    }
}
