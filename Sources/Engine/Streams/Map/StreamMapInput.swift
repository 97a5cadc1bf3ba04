package import ConnectorKit
internal import WireFormat

/// What a reading stage is working on.
enum StreamMapInput {
    case none
    case block(split: Int)
    case messages(MessageBlock, next: Int)
    case records(EmittedRecords, next: Int)
}

extension RecordBatch {
    /// The same rows in memory of their size where most of it is free: slices of a few records may be many.
    func fitted() -> RecordBatch {
        guard self.count < self.capacity / 8, self.count >= Self.headerBytes else { return self }
        let small = RecordBatch(form: self.form, capacity: self.count)
        unsafe small.base.copyMemory(from: self.base, byteCount: self.count)
        do {
            try small.accept(byteCount: self.count, rowCount: self.rowCount)
        } catch {
            return self
        }
        return small
    }
}

extension StreamMapStage {
    /// Takes messages, which must stay as they are until ``step()`` answers false.
    ///
    /// `numbers`: For each split of their reader the number that ``addSplit(named:latest:origin:isOfMessages:)`` gave.
    package mutating func begin(_ messages: MessageBlock, of reader: any StreamReader, numbers: [Int]) {
        self.surroundings.beginBlock(of: reader, numbers: numbers)
        self.input = .messages(messages, next: 0)
    }

    /// Takes records of a keyed stage, which must stay as they are until ``step()`` answers false.
    package mutating func begin(_ records: EmittedRecords) {
        self.probe.refill(afterRecords: records.count)
        self.input = .records(records, next: 0)
    }

    /// Returns the ``MessageMetadata`` of the record that is being processed; nil if it has none.
    mutating func currentMetadata() -> Bytes? {
        switch self.input {
        case .none, .block: nil
        case .messages(let block, let next): self.surroundings.metadata(of: block[next - 1])
        case .records(let records, let next): records.metadata(next - 1)
        }
    }

    /// What is on its way to side outputs, to be taken, in the order of the definition.
    package var sideBlocks: [OutputBlock] { self.surroundings.sideBlocks }
}
