/// The `deduplicate` stage, whose state for a key holds the event times of the emitted records.
extension ProcessStage where Store: ~Copyable {
    /// Returns true if no emitted record with the given key is less than `within` milliseconds from `time`.
    mutating func isFirst(
        _ record: Bytes,
        at time: Int64,
        of key: StateKey,
        within: Int64,
        kept: Int64
    ) throws(EngineError) -> Bool {
        self.times.removeAll()
        var latest: Int64 = time
        if let state = self.store.state(of: key) {
            for offset in stride(from: 0, to: state.value.count - 7, by: 8) {
                let passed: Int64 = state.value.littleEndian(Int64.self, at: offset)
                if abs(passed - time) < within { return self.countDuplicate() }
                guard !self.isPassed(passed + kept) else { continue }
                self.times.append(littleEndian: passed)
                latest = max(latest, passed)
            }
        }
        if self.isPassed(time - within + 1 + kept) {
            let expired = (time - within + 1)...min(time + within - 1, self.watermark - kept + 1)
            if try self.history?.contains(key, times: expired) == true { return self.countDuplicate() }
            if self.history?.hasForgotten(expired) == true {
                try self.refuse(record, at: time, of: key, .forgotten)
                return false
            }
            if self.history == nil { self.lateCount += 1 }
        }
        try self.history?.append(key, time: time)
        guard !self.isPassed(time + kept) else { return true }
        self.times.append(littleEndian: time)
        self.store.setState(of: key, to: self.times.bytes, writtenAt: latest)
        return true
    }

    private mutating func countDuplicate() -> Bool {
        self.duplicateCount += 1
        return false
    }

    /// Returns whether the watermark indicates that no more records before the given time are expected.
    private func isPassed(_ time: Int64) -> Bool {
        self.watermark != WatermarkTracker.none && time - 1 <= self.watermark
    }
}
