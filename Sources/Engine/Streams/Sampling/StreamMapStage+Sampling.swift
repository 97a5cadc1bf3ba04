internal import ConnectorKit
internal import FluentSyntax
internal import JobPlan
internal import WireFormat

extension StreamMapStage {
    /// Performs a step while its tap is watched, one record at a time for as long as the tap has room.
    mutating func step(offeringTo tap: RecordTap) throws(EngineError) -> Bool {
        for _ in 0..<Self.recordsPerStep {
            let (before, isCopied): (StreamMapMetrics, Bool) = (self.metrics, tap.hasRoom)
            let hasMore: Bool = try isCopied ? self.takeOneRecord() : self.takeRecords()
            let count: Int = self.metrics.records + self.metrics.undecodable - before.records - before.undecodable
            let last: TappedRecord? =
                isCopied && count > 0 ? self.copyOfLastRecord(isRejected: self.metrics.rejected > before.rejected) : nil
            tap.offer(count) { $0.lowerBound == 0 ? last.map { [$0] } ?? [] : [] }
            guard hasMore, isCopied else { return hasMore }
        }
        return true
    }

    /// Processes one record on the general path, which leaves it in its decoder.
    private mutating func takeOneRecord() throws(EngineError) -> Bool {
        var left: Int = 1
        if self.probe.isDue(pairs: self.metrics.pairs) { return try self.examineRecords(&left) }
        if try self.nextRecord() { return true }
        self.takePairs()
        self.input = .none
        return false
    }

    private mutating func copyOfLastRecord(isRejected: Bool) -> TappedRecord? {
        var box: SplitDecoder = self.messageDecoder
        switch self.input {
        case .block(let split): box = self.decoders[split]
        case .messages(let block, let next):
            let message: StreamMessage = block[next - 1]
            guard let value = unsafe message.value else { return .tombstone }
            guard value.count <= TappedRecord.byteLimit else { return TappedRecord(oversized: value.count) }
            if message.isEncodedValue { return unsafe TappedRecord(.encoded, Array(value)) }
            guard case .csv = self.decode.format, !isRejected else {
                return unsafe TappedRecord(self.rawForm, Array(value))
            }
        case .none, .records: return nil
        }
        // The values of a rejected record may have been freed.
        guard case .csv = self.decode.format, !isRejected, box.rawBytes.count <= TappedRecord.byteLimit else {
            return TappedRecord(self.rawForm, box.rawBytes)
        }
        var json = ValueJSON()
        var line = ByteBuffer()
        guard box.hasFields else {
            return (try? json.append(box.record, to: &line)).map { TappedRecord(.json, line.bytes) }
        }
        var names: Set<String> = []
        line.append("{")
        for (index, field) in (self.decode.fields ?? []).enumerated() where names.insert(field.name).inserted {
            if index > 0 { line.append(",") }
            line.append(json: field.name)
            line.append(":")
            try? json.append(box.field(index), to: &line)
        }
        line.append("}")
        return TappedRecord(.json, line.bytes)
    }

    private var rawForm: TappedRecord.Form { if case .json = self.decode.format { .json } else { .text } }
}

extension CompiledStream {
    /// Returns the form of the records that are written to a side output, or to the main output if `side` is nil.
    package func tappedForm(ofSide side: Int?) -> TappedRecord.Form {
        if case .stored = self.sink(side).format { .encoded } else { .json }
    }
}
