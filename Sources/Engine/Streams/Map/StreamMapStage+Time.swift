package import ConnectorKit

/// Event-time handling.
extension StreamMapStage {
    /// Returns the event time of a block's first record, if it can be determined, without consuming the block.
    ///
    /// If `isEarliest` is true, the result is the earliest time of any record in the block.
    package mutating func firstTime(
        of block: SourceBlock,
        split: Split,
        origin: SplitOrigin?,
        isEarliest: Bool
    ) -> Int64? {
        self.context.beginBlock(from: origin)
        let box = SplitDecoder(self.decode, place: origin?.place)
        box.decoder.begin(block, of: split)
        var earliest: Int64?
        self.machine.notes?.isMuted = true
        defer { self.machine.notes?.isMuted = false }
        for _ in 0..<(isEarliest ? block.count : 1) {
            self.machine.beginRecord()
            guard let hasRecord = try? box.decoder.next(in: &self.machine.workspace.arena) else { continue }
            guard hasRecord else { break }
            if let time = try? self.time(box, nil) { earliest = min(earliest ?? time, time) }
        }
        self.machine.host.removeAll()
        return earliest
    }

    /// Returns the event time of the current record.
    mutating func time(_ box: SplitDecoder, _ sourceTime: Int64?) throws -> Int64 {
        guard let function = self.functions.time else {
            if sourceTime == nil, self.functions.needsTime { throw RecordTimeError.missing }
            // A sink replaces the time 0 with the current time.
            return try RecordTimeError.check(sourceTime ?? 0)
        }
        let value = try function.call(&self.machine, box, fieldStart: self.functions.mapFieldCount)
        switch value.tag {
        case .integer: return try RecordTimeError.check(value.integer)
        case .float: return try RecordTimeError.check(value.float)
        default: throw RecordTimeError.unusable(value)
        }
    }
}
