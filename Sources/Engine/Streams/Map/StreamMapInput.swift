package import ConnectorKit
internal import WireFormat

/// The input that a map stage is currently processing.
enum StreamMapInput {
    case none
    case block(split: Int)
    case messages(MessageBlock, next: Int)
    case records(EmittedRecords, next: Int)
}

extension RecordBatch {
    /// Returns a compact copy if most of the batch's capacity is unused, and the batch itself otherwise.
    ///
    /// This saves memory when there are many time slices with few records each.
    func fitted(ratio: Int = 8) -> RecordBatch {
        guard self.count < self.capacity / ratio, self.count >= Self.headerBytes else { return self }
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
    /// Starts processing a block of messages, which must remain unchanged until ``step()`` returns false.
    ///
    /// `numbers` maps each of the reader's splits to the index returned by
    /// ``addSplit(named:latest:origin:)``.
    package mutating func begin(_ messages: MessageBlock, of reader: any StreamReader, numbers: [Int]) {
        self.context.beginBlock(of: reader, numbers: numbers)
        self.input = .messages(messages, next: 0)
    }

    /// Starts processing the output of a keyed stage, which must remain unchanged until ``step()`` returns false.
    package mutating func begin(_ records: EmittedRecords) {
        self.probe.refill(afterRecords: records.count)
        self.input = .records(records, next: 0)
    }

    /// Returns the ``MessageMetadata`` of the current record, or nil if it has none.
    mutating func currentMetadata() -> Bytes? {
        switch self.input {
        case .none, .block: nil
        case .messages(let block, let next): self.context.metadata(of: block[next - 1])
        case .records(let records, let next): records.metadata(next - 1)
        }
    }

    /// The pending output blocks of the side outputs, in definition order.
    package var sideBlocks: [OutputBlock] { self.context.sideBlocks }
}
