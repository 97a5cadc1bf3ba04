package import ConnectorKit

/// Event-time handling.
extension StreamMapStage {
    /// Sets the latest acceptable timestamp.
    ///
    /// Records with later timestamps do not advance event time.
    package mutating func setHorizon(_ time: Int64) { self.clock.horizon = time }

    /// Marks a split as finished, after all of its messages have been processed.
    package mutating func finish(_ split: Int) { self.clock.finish(split) }

    /// Returns the event time of a block's first record, if it can be determined, without consuming the block.
    package mutating func firstTime(of block: SourceBlock, split: Split, origin: SplitOrigin?) -> Int64? {
        self.context.beginBlock(from: origin)
        let box = SplitDecoder(self.decode, place: origin?.place)
        box.decoder.begin(block, of: split)
        self.machine.beginRecord()
        let time = try? box.decoder.next(in: &self.machine.workspace.arena) ? self.time(box, nil) : nil
        self.machine.host.removeAll()
        return time ?? nil
    }

    /// Returns the event time of the current record.
    mutating func time(_ box: SplitDecoder, _ sourceTime: Int64?) throws -> Int64 {
        guard let function = self.functions.time else {
            guard let sourceTime else { throw RecordTimeError.missing }
            return try RecordTimeError.check(sourceTime)
        }
        let value = try function.call(&self.machine, box, fieldStart: self.functions.mapFieldCount)
        switch value.tag {
        case .integer: return try RecordTimeError.check(value.integer)
        case .float: return try RecordTimeError.check(value.float)
        default: throw RecordTimeError.wrongType(value.tag.typeName)
        }
    }
}
