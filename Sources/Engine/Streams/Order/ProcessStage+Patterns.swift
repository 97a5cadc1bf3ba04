internal import ConnectorKit
internal import FluentSyntax

/// The `pattern` stage, which receives the records and timers of each key in order.
extension ProcessStage where Store: ~Copyable {
    private typealias Match = PartialMatches.Match

    /// Offers a record to the partial matches of its key, and emits the match that it completes.
    mutating func match(
        _ record: Bytes,
        _ metadata: Bytes?,
        at time: Int64,
        of key: StateKey,
        _ pattern: borrowing CompiledPattern
    ) throws(EngineError) {
        var stored: StoredState? = try self.beginMatching(key, at: time, stepCount: pattern.steps.count)
        // The timer of a match is too late if the program has shortened the time limit since.
        if pattern.endsWithAbsence, let first = self.matches.all.first, first.start + pattern.within < time {
            try self.expire(key, at: time - 1, pattern)
            stored = try self.beginMatching(key, at: time, stepCount: pattern.steps.count)
        }
        self.machine.host.metadata = metadata
        let mark = (emitted: self.emitted.count, alerts: self.alerts.count)
        do throws(EvaluationError) {
            let event: Value = try Self.decode(record, in: &self.machine.workspace.arena)
            guard try self.offer(event, record, at: time, pattern) else { return }
            if !pattern.endsWithAbsence, let best = self.bestMatch(through: .max, pattern) {
                try self.machine.host.emit(key: .nil, value: try self.value(of: best, event, pattern))
                self.matches.all.removeAll(keepingCapacity: true)
            }
            if pattern.hasEquivalentMatches { self.matches.removeEquivalent() }
            try self.saveMatches(of: key, stored, at: time, record, pattern)
        } catch {
            try self.reject(key, error, mark, at: time, [record])
        }
    }

    /// Emits the matches whose absence has lasted until the time limit, and removes those that have expired.
    mutating func expire(_ key: StateKey, at time: Int64, _ pattern: borrowing CompiledPattern) throws(EngineError) {
        let start: Int64 = time - pattern.within
        let stored: StoredState? = try self.beginMatching(key, at: time, stepCount: pattern.steps.count)
        self.machine.host.metadata = nil
        let mark = (emitted: self.emitted.count, alerts: self.alerts.count)
        do throws(EvaluationError) {
            while let best = self.bestMatch(through: start, pattern) {
                self.firingCount += 1
                self.matches.all.removeAll { $0.firstNumber >= best.firstNumber && $0.firstNumber <= best.lastNumber }
                try self.machine.host.emit(key: .nil, value: try self.value(of: best, nil, pattern))
            }
        } catch {
            try self.reject(key, error, mark, at: time, [])
        }
        self.matches.all.removeAll { $0.start <= start }
        if let first = self.matches.all.first { self.store.addTimer(at: first.start + pattern.within, of: key) }
        // The state has only become smaller.
        try? self.saveMatches(of: key, stored, at: stored?.writtenAt ?? time, nil, pattern)
    }

    private mutating func beginMatching(
        _ key: StateKey,
        at time: Int64,
        stepCount: Int
    ) throws(EngineError) -> StoredState? {
        let stored: StoredState? = self.store.state(of: key)
        do { try self.matches.load(stored?.value, stepCount: stepCount) } catch {
            throw .corrupt("cannot decode the partial matches of a key: \(error)")
        }
        self.machine.beginRecord()
        self.machine.host.begin(
            key,
            keyEncoding: self.encoding(of: key),
            at: time,
            cause: .record,
            state: nil,
            timersLeft: 0
        )
        return stored
    }

    /// Extends, ends and starts partial matches, and returns whether any has changed.
    private mutating func offer(
        _ event: Value,
        _ record: Bytes,
        at time: Int64,
        _ pattern: borrowing CompiledPattern
    ) throws(EvaluationError) -> Bool {
        self.matches.lastNumber &+= 1
        var (kept, isChanged) = (0, false)
        for index in self.matches.all.indices {
            guard time - self.matches.all[index].start <= pattern.within, try self.offer(event, to: index, pattern)
            else {
                isChanged = true
                continue
            }
            if self.matches.all[index].isExtended { isChanged = true }
            self.matches.all[kept] = self.matches.all[index]
            kept += 1
        }
        self.matches.all.removeLast(self.matches.all.count - kept)
        let number: UInt32 = self.matches.lastNumber
        let empty = Match(
            start: time,
            step: 0,
            count: 0,
            total: 0,
            firstNumber: number,
            lastNumber: number,
            records: record.slice(0, 0)
        )
        guard try self.holds(pattern.steps[0].condition, event, empty, pattern) else { return isChanged }
        self.matches.all.append(empty)
        self.matches.extend(kept, inStep: 0)
        return true
    }

    /// Offers a record to one partial match, and returns false if the record ends it.
    private mutating func offer(
        _ event: Value,
        to index: Int,
        _ pattern: borrowing CompiledPattern
    ) throws(EvaluationError) -> Bool {
        let match: Match = self.matches.all[index]
        let counts: ClosedRange<Int> = pattern.steps[match.step].counts
        let (hasEnough, isLast) = (match.count >= counts.lowerBound, match.step + 1 == pattern.steps.count)
        if hasEnough, !isLast, try self.holds(pattern.steps[match.step + 1].condition, event, match, pattern) {
            self.matches.extend(index, inStep: match.step + 1)
            return true
        }
        for condition in pattern.steps[match.step].forbidden where hasEnough {
            if try self.holds(condition, event, match, pattern) { return false }
        }
        if match.count < counts.upperBound, try self.holds(pattern.steps[match.step].condition, event, match, pattern) {
            self.matches.extend(index, inStep: match.step)
            return true
        }
        return !pattern.isConsecutive || hasEnough && isLast
    }

    private mutating func holds(
        _ condition: Int,
        _ event: Value,
        _ match: Match,
        _ pattern: borrowing CompiledPattern
    ) throws(EvaluationError) -> Bool {
        let ((function, takesMatch), bit) = (pattern.conditions[condition], UInt64(1) << condition)
        if takesMatch {
            return try self.machine.call(function, event, try self.value(of: match, nil, pattern)).isTruthy
        }
        if self.matches.known.tested & bit == 0 {
            self.matches.known.tested |= bit
            if try self.machine.call(function, event).isTruthy { self.matches.known.passed |= bit }
        }
        return self.matches.known.passed & bit != 0
    }

    /// Returns the complete match to report among those that start up to the given time.
    private func bestMatch(through start: Int64, _ pattern: borrowing CompiledPattern) -> Match? {
        let last: Int = pattern.steps.count - 1
        var best: Match?
        for match in self.matches.all where match.start <= start && match.step == last {
            guard match.count >= pattern.steps[last].counts.lowerBound else { continue }
            if pattern.endsWithAbsence { return match }
            if match.total >= best?.total ?? 0 { best = match }
        }
        return best
    }

    /// Returns a match as a map.
    ///
    /// `event` is the current record, if the match may have been extended with it.
    private mutating func value(
        of match: Match,
        _ event: Value?,
        _ pattern: borrowing CompiledPattern
    ) throws(EvaluationError) -> Value {
        var records: [[Value]] = Array(repeating: [], count: pattern.steps.count)
        var reader = StateReader(match.records)
        while reader.remainingCount > 0 {
            guard let step = try? Int(reader.number(UInt32.self)), step < records.count, let bytes = try? reader.bytes()
            else { throw EvaluationError(.host(message: "cannot decode a partial match"), at: self.settings.range) }
            records[step].append(try Self.decode(bytes, in: &self.machine.workspace.arena))
        }
        if match.isExtended, let event { records[match.step].append(event) }
        var arguments: [Value] = []
        for (step, values) in zip(pattern.steps, records) {
            guard step.counts != 1...1 else {
                arguments.append(values.first ?? .nil)
                continue
            }
            guard let elements = self.machine.workspace.arena.makeElements(values.count) else {
                let limit = Int64(self.machine.workspace.arena.limitBytes)
                throw EvaluationError(.memoryLimit(bytes: limit), at: self.settings.range)
            }
            for (index, value) in values.enumerated() { elements[index] = value }
            arguments.append(Value(.list, of: elements))
        }
        return try self.machine.call(pattern.result, arguments)
    }

    private mutating func saveMatches(
        of key: StateKey,
        _ stored: StoredState?,
        at time: Int64,
        _ record: Bytes?,
        _ pattern: borrowing CompiledPattern
    ) throws(EvaluationError) {
        guard let first = self.matches.all.first else { return stored == nil ? () : self.store.removeState(of: key) }
        guard self.matches.all.count <= PartialMatches.countLimit, let state = self.matches.encode(with: record) else {
            let reason: String =
                "a key would have more than \(PartialMatches.countLimit) partial matches or "
                + "\(MemorySize.text(of: Int64(ProcessLimits.stateBytes))) of their records; shorten :within, limit "
                + ":times, or make the first step more selective"
            throw EvaluationError(.invalidArgument(operation: "pattern", reason: reason), at: self.settings.range)
        }
        self.store.setState(of: key, to: state, writtenAt: max(stored?.writtenAt ?? time, time))
        guard pattern.endsWithAbsence, record != nil else { return }
        if self.store.timerCount(of: key) == 0 { self.store.addTimer(at: first.start + pattern.within, of: key) }
        if first.start + pattern.within <= self.watermark { self.hasDueTimer = true }
    }
}
