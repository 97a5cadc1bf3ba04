internal import ConnectorKit
internal import FluentSyntax

/// The messages without a value, each of which marks the deletion of its key.
extension StreamMapStage {
    /// Maps a tombstone as a nil record if the program has asked for that, and skips it otherwise.
    @inline(never)
    mutating func processTombstone(_ message: StreamMessage) throws(EngineError) {
        let split = self.context.begin(message)
        let name = self.splitName(split)
        self.metrics.records += 1
        guard self.context.deliversTombstones() else {
            self.metrics.steps.filtered += 1
            self.machine.workspace.limits.warnings?.report(.tombstone) {
                "the stream skips tombstones (messages without a value), first in \(name), so results may keep deleted "
                    + "keys; to receive them as nil, add :tombstones true to the source, or read the topic as a SQL "
                    + "table with a PRIMARY KEY"
            }
            return
        }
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
            try self.map(box, time: time)
        } catch {
            try self.reject(box, error)
        }
    }

    private mutating func timeOfTombstone(_ message: StreamMessage, in split: Int) throws -> Int64 {
        guard self.functions.time == nil else {
            // `:time` has no record to read, and the message's timestamp could move the watermark past later records.
            let earliest = min(self.sentWatermark, SliceGrid.timeLimit - 1) + 1
            let time: Int64 = min(max(self.clock.latest(of: split), earliest), SliceGrid.timeLimit)
            guard time < 1 else { return time }
            let name: String = self.splitName(split)
            self.machine.workspace.limits.warnings?.report(.untimedTombstone) {
                "a tombstone precedes the first record of \(name), so its event time is the start of 1970; remove "
                    + ":time to use the timestamps of the messages"
            }
            // A sink would replace the time 0 with the current time.
            return 1
        }
        let box = self.messageDecoder
        let time = try self.time(box, message.timestamp)
        if self.clock.observe(time, in: split) { self.clock.findings.setPlace(box.place) }
        return time
    }
}
