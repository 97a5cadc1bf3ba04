internal import FluentSyntax

/// The fast path for records that only need to be aggregated, which is the common case.
extension StreamMapStage {
    /// Processes up to `left` consecutive records on the fast path, and decrements `left`.
    ///
    /// A record qualifies if its decoded fields are emitted unchanged and it is in the same time slice as the previous
    /// record. Such records cannot be rejected, so no rollback mark is set, and their event times are not tracked
    /// individually.
    ///
    /// - Returns: Whether the decoder has stopped at a record that must be processed on the general path.
    mutating func takePlainRecords(_ left: inout Int) -> Bool {
        guard case .block(let split) = self.input, let emission = self.functions.emission,
            let run = self.clock.run(of: split),
            self.functions.time?.isField == true, !self.functions.usesRecordContext,
            self.windows.isAggregated, self.span.isInWindow, !self.isPossiblyLate(self.span.start)
        else { return false }
        let box = self.decoders[split]
        guard box.firstOffset <= box.nextLineOffset else { return false }
        var clock = run
        let isDecoded = self.takePlainRecords(of: box, emission, &clock, &left)
        self.clock.end(clock, of: split)
        return isDecoded
    }

    private mutating func takePlainRecords(
        of box: SplitDecoder,
        _ emission: borrowing FieldEmission,
        _ clock: inout ClockRun,
        _ left: inout Int
    ) -> Bool {
        // The slice may extend past the range of valid times.
        let start = max(self.span.start, -SliceGrid.timeLimit)
        let end = min(self.span.end, SliceGrid.timeLimit + 1)
        let timeField = self.functions.mapFieldCount
        let needsTimes = self.windows.layout.needsTimes
        let fields = unsafe box.fieldStart
        let limit = left
        defer {
            self.metrics.records += limit - left
            self.metrics.pairs += limit - left
        }
        while left > 0 {
            self.machine.workspace.arena.reset()
            guard box.nextKnown(in: &self.machine.workspace.arena) else { return false }
            let time = unsafe fields[timeField]
            guard time.has(.integer), time.integer >= start, time.integer < end, clock.observe(time.integer),
                unsafe self.machine.host.emitPlain(emission, of: fields)
            else { return true }
            left -= 1
            if needsTimes { self.pairTimes.append(time.integer) }
            if self.machine.host.isFull { self.takePairs() }
        }
        return false
    }
}
