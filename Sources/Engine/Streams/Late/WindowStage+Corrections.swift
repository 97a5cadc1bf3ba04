internal import FluentSyntax
internal import JobPlan
internal import WireFormat

/// The state with which a window stage corrects its results, under the default policy for late records.
///
/// A payload in the history is a number followed by a key's states. The number is the pane of an amendment or the start
/// of a session. The time of a row is the start of its slice, or the end of its session.
struct WindowCorrections {
    let history: LateHistory
    let consumers: [ResultConsumer]
    let range: SourceRange
}

extension WindowStage {
    /// A result that has been written, or could have been.
    private struct ClosedResult {
        var window: FiredWindow
        /// The encoded states that together form the result, of which there are none if the key had no records.
        var parts: [[UInt8]] = []

        init(_ window: FiredWindow, parts: [[UInt8]] = []) { (self.window, self.parts) = (window, parts) }
    }

    // MARK: Closing

    /// Moves the slices that no open window needs to the history.
    mutating func archiveSlices() throws(EngineError) {
        guard let history = self.corrections?.history else { return }
        while let box = try self.sliced.takeClosedTable() {
            for set in box.box.table.distincts { set.warm() }
            var failure: EngineError?
            box.box.table.forEachRowFetched { row in
                guard failure == nil else { return }
                do throws(EngineError) {
                    try history.append(unsafe StateKey(row.key, longKey: row.longKey), time: box.start) { buffer in
                        buffer.append(littleEndian: Int64(0))
                        unsafe box.box.table.encode(row.payload.assumingMemoryBound(to: UInt64.self), into: &buffer)
                    }
                } catch {
                    failure = error
                }
            }
            if let failure { throw failure }
        }
    }

    mutating func archiveSession(_ row: KeyedRow, _ window: FiredWindow) throws(EngineError) {
        guard let history = self.corrections?.history, self.watermark != WatermarkTracker.end else { return }
        let states = unsafe row.payload.assumingMemoryBound(to: UInt64.self)
        let box: SliceBox = self.keyed.store.states
        try history.append(unsafe StateKey(row.key, longKey: row.longKey), time: window.end) { buffer in
            buffer.append(littleEndian: window.start)
            unsafe box.table.encode(states, into: &buffer)
        }
    }

    /// Ends the restore of the waiting records, and of the history, which is converted if the aggregates have changed.
    package mutating func finishRestoringBlocks(keeping pieces: [StatePiece]) throws(EngineError) {
        try self.waiting.sorter?.finishRestoring(keeping: pieces)
        guard let history = self.corrections?.history else { return }
        if self.conversion?.replacesAggregate == true {
            history.removeAll()
        } else if try history.finishRestoring(keeping: pieces) {
            guard let conversion = self.conversion else { return }
            return try history.convert { payload, buffer throws(ValueDecodingError) in
                var reader = StateReader(payload)
                buffer.append(try reader.bytes(count: 8))
                try conversion.append(states: payload.slice(8, payload.count), to: &buffer)
            }
        }
        let watermark: Int64 = self.watermark
        guard watermark != WatermarkTracker.none else { return }
        guard watermark != WatermarkTracker.end else { return history.forget(Int64.min...Int64.max) }
        let grid: SliceGrid = self.sliced.grid
        let open: Int64 =
            self.isKeyed ? watermark + 2 : grid.start(ofWindowEnding: grid.windowEnd(after: watermark + 1))
        history.forget(Int64.min...(open - 1))
    }

    // MARK: Tumbling and sliding windows

    /// Corrects the fired windows of a record, and returns false if the record was rejected instead.
    mutating func correctSliced(_ late: LateRecord, _ corrections: WindowCorrections) throws(EngineError) -> Bool {
        let ends: [Int64] = self.sliced.firedEnds(holding: late.time, hash: late.key.words.hash, orExpired: true)
        guard !ends.isEmpty else { return true }
        try self.finishRestoring()
        try self.archiveSlices()
        guard let results = try self.results(of: late.key, ending: ends, corrections.history) else {
            return try self.refuse(late, .forgotten, corrections)
        }
        return try self.correct(results, with: late, corrections)
    }

    /// Returns the results of consecutive windows, or nil if one of them has been forgotten.
    private mutating func results(
        of key: StateKey,
        ending ends: [Int64],
        _ history: LateHistory
    ) throws(EngineError) -> [ClosedResult]? {
        let grid: SliceGrid = self.sliced.grid
        var results: [ClosedResult] = ends.map {
            ClosedResult(FiredWindow(start: grid.start(ofWindowEnding: $0), end: $0))
        }
        var plain: [Int] = []
        for index in results.indices where try !Self.amend(&results[index], of: key, history) { plain.append(index) }
        guard let first = plain.first, let last = plain.last else { return results }
        let times: ClosedRange<Int64> = results[first].window.start...(results[last].window.end - 1)
        guard !history.hasForgotten(times) else { return nil }
        var slices: [(start: Int64, states: [UInt8])] = []
        history.find(key, times: times)
        while let row = try history.next() { slices.append((row.time, try Self.split(row.payload).states)) }
        slices += try self.sliced.states(of: key, in: times)
        slices.sort { $0.start < $1.start }
        for index in plain {
            let window: FiredWindow = results[index].window
            results[index].parts = slices.filter { (window.start..<window.end).contains($0.start) }.map(\.states)
        }
        return results
    }

    /// Replaces a result with its amendment, and returns whether it has one.
    private static func amend(
        _ result: inout ClosedResult,
        of key: StateKey,
        _ history: LateHistory
    ) throws(EngineError) -> Bool {
        guard let payload = try history.amendment(of: key, in: result.window) else { return false }
        let (pane, states) = try Self.split(payload)
        (result.window.pane, result.parts) = (pane, [states])
        return true
    }

    private static func split(_ payload: Bytes) throws(EngineError) -> (number: Int64, states: [UInt8]) {
        guard payload.count >= 8 else { throw .corrupt("cannot decode a closed window") }
        return (payload.littleEndian(Int64.self, at: 0), payload.slice(8, payload.count).array)
    }

    // MARK: Sessions

    /// Handles a record that is behind the watermark, and returns false if it only affects open sessions.
    mutating func correctSession(
        _ late: LateRecord,
        gap: Int64,
        _ corrections: WindowCorrections
    ) throws(EngineError)
        -> Bool
    {
        let (history, own) = (corrections.history, FiredWindow(start: late.time, end: late.time + gap))
        let ends: ClosedRange<Int64> = (late.time + 1)...Int64.max
        let met: [ClosedResult] = try self.sessions(of: late.key, ending: ends, history).filter {
            $0.window.start < own.end
        }
        if let session = met.first, session.window.start <= own.start, own.end <= session.window.end {
            _ = try self.correct([session], with: late, corrections)
        } else if !met.isEmpty || history.hasForgotten(ends) {
            _ = try self.refuse(late, met.isEmpty ? .forgotten : .sessions, corrections)
        } else if unsafe self.keyed.isLate(late.time, gap: gap, of: late.key.words, longKey: late.key.longKey) {
            guard try self.correct([ClosedResult(own)], with: late, corrections) else { return true }
            try history.append(late.key, time: own.end) { buffer in
                buffer.append(littleEndian: own.start)
                buffer.append(late.states)
            }
        } else {
            return false
        }
        return true
    }

    private func sessions(
        of key: StateKey,
        ending ends: ClosedRange<Int64>,
        _ history: LateHistory
    ) throws(EngineError) -> [ClosedResult] {
        var sessions: [ClosedResult] = []
        history.find(key, times: ends)
        while let row = try history.next() {
            let (start, states) = try Self.split(row.payload)
            sessions.append(ClosedResult(FiredWindow(start: start, end: row.time), parts: [states]))
        }
        for index in sessions.indices { _ = try Self.amend(&sessions[index], of: key, history) }
        return sessions
    }

    // MARK: Writing

    /// Adds a record to all of the results, or rejects it and returns false.
    private mutating func correct(
        _ results: [ClosedResult],
        with late: LateRecord,
        _ corrections: WindowCorrections
    ) throws(EngineError) -> Bool {
        let mark: WindowEmitter.Mark = self.emitter.mark
        var refusal: LateRefusal?
        // The window whose result each consumer has received last, if that consumer is a table.
        var inTables: [FiredWindow?] = corrections.consumers.map { _ in nil }
        var amendments: [(window: FiredWindow, payload: [UInt8])] = []
        for result in results where refusal == nil {
            let old: SliceBox? = result.parts.isEmpty ? nil : try self.merged(result.parts, of: late.key)
            let new: SliceBox = try self.merged(result.parts + [late.states.array], of: late.key)
            let window = FiredWindow(start: result.window.start, end: result.window.end, pane: result.window.pane + 1)
            var payload = ByteBuffer()
            payload.append(littleEndian: window.pane)
            unsafe new.table.encode(new.table.states(of: late.key.words, longKey: late.key.longKey), into: &payload)
            amendments.append((window, payload.bytes.array))
            let (consumers, isRevised) = (corrections.consumers, self.windows.firesEarly)
            let outcome: WindowEmitter.Outcome =
                corrections.history.fits(payload.bytes.array, of: late.key)
                ? try self.emitter.correct(
                    late.key,
                    from: old,
                    to: new,
                    in: window,
                    for: consumers,
                    isRevised: isRevised
                )
                : .refused(.tooLarge)
            switch outcome {
            case .written(let tables): for table in tables { inTables[table] = window }
            case .refused(let reason): refusal = reason
            }
        }
        for case (let table, let window?) in zip(corrections.consumers, inTables) where refusal == nil {
            refusal = try self.repeatNewestResult(of: late.key, after: window, for: table, corrections.history)
        }
        if let refusal {
            self.emitter.discard(since: mark)
            return try self.refuse(late, refusal, corrections)
        }
        for (window, payload) in amendments { try corrections.history.amend(late.key, in: window, to: payload) }
        return true
    }

    /// The number of later results that are examined for one that has reached a table.
    private static var filteredResultsLimit: Int { 1_000 }

    /// Restores a table's row for a key if a later window than the corrected one has written it.
    private mutating func repeatNewestResult(
        of key: StateKey,
        after window: FiredWindow,
        for table: ResultConsumer,
        _ history: LateHistory
    ) throws(EngineError) -> LateRefusal? {
        var end: Int64 = .max
        for _ in 0..<Self.filteredResultsLimit {
            guard let newest = try self.newestResult(of: key, after: window, by: end, history) else {
                return nil
            }
            let states: SliceBox = try self.merged(newest.parts, of: key)
            if try self.emitter.repeatResult(key, of: states, in: newest.window, for: table) { return nil }
            end = newest.window.end - 1
        }
        return .appended
    }

    /// Returns a key's last result that is later than the given window, and ends by the given time.
    private mutating func newestResult(
        of key: StateKey,
        after window: FiredWindow,
        by limit: Int64,
        _ history: LateHistory
    ) throws(EngineError) -> ClosedResult? {
        guard limit > window.end else { return nil }
        guard !self.isKeyed else {
            let later: [ClosedResult] = try self.sessions(of: key, ending: (window.end + 1)...limit, history)
            return later.max { $0.window.end < $1.window.end }
        }
        let grid: SliceGrid = self.sliced.grid
        let fired: Int64 = grid.lastWindowEnd(by: min(self.sliced.firedEnd, limit))
        guard fired > window.end else { return nil }
        var start: Int64? = try self.sliced.states(of: key, in: window.start...(fired - 1)).last?.start
        history.find(key, times: window.start...(fired - 1))
        while let row = try history.next() { start = max(start ?? row.time, row.time) }
        let amended: Int64 = try history.lastAmendment(of: key, after: window, by: fired)?.end ?? .min
        let end: Int64 = max(amended, start.map { min(grid.lastWindowEnd(holding: $0), fired) } ?? .min)
        guard end > window.end else { return nil }
        return try self.results(of: key, ending: [end], history)?.first
    }

    private mutating func merged(_ parts: [[UInt8]], of key: StateKey) throws(EngineError) -> SliceBox {
        let box: SliceBox = self.sliced.makeBox()
        for part in parts {
            try part.withBytes { states throws(EngineError) in
                try unsafe self.sliced.merge(states, of: key.words, longKey: key.longKey, into: box)
            }
        }
        return box
    }

    private mutating func refuse(
        _ late: LateRecord,
        _ refusal: LateRefusal,
        _ corrections: WindowCorrections
    ) throws(EngineError) -> Bool {
        try self.emitter.reject(late, refusal.error(time: late.time, watermark: self.watermark, at: corrections.range))
        return false
    }
}
