internal import FluentSyntax
internal import JobPlan
internal import WireFormat

/// The records that are sent individually, to a keyed stage or because they may be late.
extension StreamMapStage {
    /// Processes up to `left` consecutive lines that have the same fields, and decrements `left`.
    ///
    /// - Returns: Whether the decoder has stopped at a record that must be processed on the general path.
    mutating func takeKnownRecords(_ left: inout Int) throws(EngineError) -> Bool {
        if self.kernel.isEnabled { self.takeLines(&left) }
        guard !self.kernel.isEnabled, case .block(let split) = self.input, self.functions.time?.isField == true,
            !self.functions.usesRecordContext, var clock = self.clock.run(of: split)
        else { return false }
        let box = self.decoders[split]
        guard box.firstOffset <= box.nextLineOffset else { return false }
        defer { self.clock.end(clock, of: split) }
        while left > 0 {
            self.machine.workspace.arena.reset()
            guard box.nextKnown(in: &self.machine.workspace.arena) else { return false }
            let time = box.field(self.functions.mapFieldCount)
            guard time.has(.integer), time.integer.magnitude <= SliceGrid.timeLimit, !self.isPossiblyLate(time.integer),
                clock.observe(time.integer)
            else { return true }
            left -= 1
            self.metrics.records += 1
            self.position = MergePosition(time: clock.latest, rank: self.splitRanks[split])
            self.beginDecoded()
            do throws(EvaluationError) {
                try self.functions.callMap(&self.machine, box)
                if self.machine.host.hasEmittedTooMuch { throw self.machine.host.emittedTooMuch }
                self.endRecord(box, time: time.integer)
            } catch {
                try self.reject(box, error)
            }
        }
        return false
    }

    /// Processes up to `left` lines until the kernel declines one, and decrements `left`.
    private mutating func takeLines(_ left: inout Int) {
        guard case .block(let split) = self.input, case let box = self.decoders[split],
            box.firstOffset <= box.nextLineOffset
        else { return }
        let (key, hash) = (self.machine.host.pairs.nilKey, self.machine.host.pairs.nilKey.hash)
        while left > 0, let lines = box.plainLines {
            self.machine.workspace.arena.reset()
            let (outcome, length) = self.kernel.run(lines, to: &self.buffer, in: &self.machine.workspace.arena)
            guard outcome != .declined else { return }
            box.skipLine(length: length)
            left -= 1
            self.metrics.records += 1
            let time = self.kernel.time
            if self.clock.observe(time, in: split) { self.clock.findings.setPlace(box.place) }
            guard outcome == .written else {
                self.metrics.steps.filtered += 1
                continue
            }
            if self.isPossiblyLate(time) { self.clock.noteLate(time, at: box.place) }
            let (line, start) = (self.buffer.bytes, FormattedRecords.headerBytes)
            let target = unsafe self.rows.append(
                key,
                hash: hash,
                longKey: nil,
                payloadBytes: start &+ line.count,
                form: FormattedRecords.form
            )
            unsafe target.storeBytes(of: time.littleEndian, as: Int64.self)
            unsafe (target + start).copyMemory(from: line.start, byteCount: line.count)
            self.metrics.pairs += 1
            self.metrics.steps.sent += 1
        }
    }

    /// Gives the current record the position of its split, unless an earlier stage has given it one.
    @inline(__always)
    mutating func setPosition(in split: Int) {
        guard self.functions.sendsPositions else { return }
        if case .records = self.input { return }
        self.position = MergePosition(time: self.clock.latest(of: split), rank: self.splitRanks[split])
    }

    /// Sends a key-value pair downstream as an individual record, without pre-aggregation.
    @inline(__always)
    mutating func ship(_ index: Int, time: Int64, record: Bytes?) {
        guard self.windows.isOfRecords else { return self.shipStates(index, time: time, record: record) }
        self.shipValue(index, time: time, trailer: self.functions.formatsRecords ? nil : record)
    }

    /// Appends a ``TimedRow`` whose only state is a chain of one value, or a row of ``FormattedRecords``.
    private mutating func shipValue(_ index: Int, time: Int64, trailer: Bytes?) {
        let (key, longKey) = unsafe self.machine.host.key(index)
        let (value, stored) = self.machine.host.value(index, column: 0)
        if stored == nil {
            self.buffer.removeAll()
            // Encoding a scalar cannot fail.
            try? ValueCodec.encode(value, into: &self.buffer)
        }
        let encoding = stored ?? self.buffer.bytes
        let isFormatted = self.functions.formatsRecords
        let start = isFormatted ? FormattedRecords.headerBytes : TimedRow.valueOffset
        let (end, extra) = (start &+ encoding.count, self.functions.sendsPositions ? MergePosition.byteCount : 0)
        let target = unsafe self.rows.append(
            key,
            hash: key.hash,
            longKey: longKey,
            payloadBytes: end &+ extra &+ (trailer?.count ?? 0),
            form: isFormatted ? FormattedRecords.form : .states
        )
        unsafe target.storeBytes(of: time.littleEndian, as: Int64.self)
        if !isFormatted { unsafe TimedRow.writeLengths(ofValue: encoding.count, positionBytes: extra, in: target) }
        unsafe (target + start).copyMemory(from: encoding.start, byteCount: encoding.count)
        if extra > 0 {
            unsafe target.storeBytes(of: self.position.time.littleEndian, toByteOffset: end, as: Int64.self)
            unsafe target.storeBytes(of: self.position.rank.littleEndian, toByteOffset: end &+ 8, as: UInt32.self)
        }
        if let trailer {
            self.hasIntegerKeys = key.integer != nil
            unsafe (target + end + extra).copyMemory(from: trailer.start, byteCount: trailer.count)
        }
    }

    private mutating func shipStates(_ index: Int, time: Int64, record: Bytes?) {
        let (key, longKey) = unsafe self.machine.host.key(index)
        if self.scratchCount == Self.scratchLimit {
            self.scratch = SliceBox(self.windows.layout)
            self.scratchCount = 0
        }
        self.scratchCount += 1
        let states = unsafe self.scratch.table.states(of: KeyWords(integer: Int64(self.scratchCount)), longKey: nil)
        unsafe self.add(index, time: time, to: states)
        self.buffer.removeAll()
        self.buffer.append(littleEndian: time)
        self.buffer.append(littleEndian: UInt32(0))
        unsafe self.scratch.table.encode(states, into: &self.buffer)
        self.buffer.replace(at: 8, littleEndian: UInt32(self.buffer.count - TimedRow.headerBytes))
        if self.functions.sendsPositions {
            self.buffer.append(littleEndian: self.position.time)
            self.buffer.append(littleEndian: self.position.rank)
        } else if let record {
            self.buffer.append(record)
        }
        // A late record must not overtake earlier data for its key.
        if self.openForm != .timed { self.flushRows(as: .timed) }
        unsafe self.append(key, longKey)
    }

    private mutating func append(_ key: KeyWords, _ longKey: UnsafeRawPointer?) {
        let target = unsafe self.rows.append(
            key,
            hash: key.hash,
            longKey: longKey,
            payloadBytes: self.buffer.count,
            form: .states
        )
        unsafe target.copyMemory(from: self.buffer.bytes.start, byteCount: self.buffer.count)
    }

    private mutating func add(_ index: Int, time: Int64, to states: UnsafeMutablePointer<UInt64>) {
        for column in self.windows.layout.columns {
            let (value, encoding) = self.machine.host.value(index, column: column.aggregate.column ?? 0)
            unsafe self.scratch.table.add(value, encoding, time: time, to: states, column: column)
        }
    }
}
