internal import FluentSyntax
internal import ConnectorKit

/// Error handling for individual records.
extension StreamMapStage {
    /// Skips the record or throws, depending on the error policy.
    mutating func reject(_ box: SplitDecoder, _ error: any Error) throws(EngineError) {
        switch error {
        case let error as EvaluationError:
            self.examineFailed(box)
            try self.reject(box, reason: error.code.message, range: error.range) { .evaluation(error, $0) }
        case let error as FatalDecodingError: throw .undecodable(reason: error.reason, box.place)
        case let error as EngineError: throw error
        case let error as RecordTimeError:
            self.examineFailed(box)
            let (reason, probe) = (
                error.reason(for: self.functions.probe.time), self.policy == .fail ? self.probe : nil
            )
            try self.reject(box, reason: reason, range: nil) {
                .undecodable(reason: reason + (probe?.missingTimeCause ?? ""), $0)
            }
        default:
            let reason = "\(error)"
            try self.reject(box, reason: reason, range: nil) { .undecodable(reason: reason, $0) }
        }
    }

    private mutating func reject(
        _ box: SplitDecoder,
        reason: String,
        range: SourceRange?,
        error: (RecordPlace) -> EngineError
    ) throws(EngineError) {
        let place = box.place
        self.context.takeBack()
        self.machine.notes?.rollBack()
        guard self.policy.passes(over: error(place)) else { throw error(place) }
        self.machine.host.truncateToMark()
        self.metrics.rejected += 1
        var key: [UInt8]?
        if case .messages(let block, let next) = self.input, !block[next - 1].isEncodedValue {
            key = unsafe block[next - 1].key.map { unsafe Array($0) }
        }
        let record = RejectedRecord(place: place, bytes: box.rawBytes.array, key: key, reason: reason, range: range)
        self.examples.add(record)
        guard let deadLetters = self.deadLetters else { return }
        guard case .records(let records, let next) = self.input else { return deadLetters.append(record) }
        StageDeadLetter(time: records.time(next - 1), records: [records.record(next - 1)], reason: reason)
            .append(to: deadLetters)
    }
}
