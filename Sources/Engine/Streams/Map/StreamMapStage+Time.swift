package import ConnectorKit

/// The times of records.
extension StreamMapStage {
    /// Records behind a time don't move event time from now on.
    package mutating func setHorizon(_ time: Int64) { self.clock.horizon = time }

    /// Nothing will come of a split any more, of which all messages were processed.
    package mutating func finish(_ split: Int) { self.clock.finish(split) }

    /// The event time of the first record of a block, where it has one that can be told; the block is only looked at.
    package mutating func firstTime(of block: SourceBlock, split: Split, origin: SplitOrigin?) -> Int64? {
        self.surroundings.beginBlock(from: origin)
        let box = SplitDecoder(self.decode, place: origin?.place)
        box.decoder.begin(block, of: split)
        self.machine.beginRecord()
        let time = try? box.decoder.next(in: &self.machine.workspace.arena) ? self.time(box, nil) : nil
        self.machine.host.removeAll()
        return time ?? nil
    }

    /// The event time of the record that was decoded.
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
