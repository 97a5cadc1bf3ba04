extension RowStateStore {
    /// The placeholder for the modification time of a key that was restored without one.
    ///
    /// The key's time to live starts when the key is first examined.
    static var unknownTime: Int64 { .min }

    private static func lead(of time: Int64) -> UInt64 { UInt64(bitPattern: time) ^ (1 << 63) }
    private static func time(of lead: UInt64) -> Int64 { Int64(bitPattern: lead ^ (1 << 63)) }

    static func key(ofTimer entry: RawBytes) -> Position {
        let hash = unsafe UInt64(bigEndian: entry.start.loadUnaligned(as: UInt64.self))
        return unsafe Position(lead: hash, key: RawBytes(entry.start + 8, entry.count - 8), entry: .lowest)
    }

    /// Returns the position of a timer, which is valid until the next call.
    private func timer(of key: Position, at time: Int64) -> Position {
        unsafe self.timerEntry.set(timerOf: key)
        return unsafe Position(lead: Self.lead(of: time), key: .empty, entry: self.timerEntry.bytes)
    }

    /// Sets a timer, unless the key already has one at that time.
    ///
    /// Timers are independent of the key's entries.
    package func setTimer(_ key: RowKey, at time: Int64) throws(RowStateError) {
        try self.checkStorable(key, entryBytes: 0)
        try self.makeRoom()
        let timer = self.timer(of: Position(key, .lowest), at: time)
        let spot = try self.timers.find(timer)
        if !spot.hasEntry { _ = unsafe try self.timers.write(timer, byteCount: 0, at: spot) }
    }

    /// Removes a timer if it exists.
    package func removeTimer(_ key: RowKey, at time: Int64) throws(RowStateError) {
        try self.makeRoom()
        _ = try self.timers.remove(self.timer(of: Position(key, .lowest), at: time))
    }

    /// Returns the earliest entry in a timer tree.
    private func first(of tree: PageTree) throws(RowStateError) -> (time: Int64, spot: PageTree.Spot)? {
        guard unsafe tree.keyCount > 0 else { return nil }
        try self.makeRoom()
        let page = try tree.page(at: .first)
        let spot = PageTree.Spot(
            place: .first,
            page: page,
            run: 0,
            entry: page.firstEntry(ofRun: 0),
            hasRun: true,
            hasEntry: true
        )
        return (Self.time(of: page.lead(ofRun: 0)), spot)
    }

    /// Removes and returns the earliest timer if its time is at most `time`.
    ///
    /// Ties are ordered by hash and key. The key is valid until the next call to this method, and may be passed to the
    /// other methods.
    package func popTimer(through time: Int64) throws(RowStateError) -> (time: Int64, key: RowKey)? {
        guard let first = try self.first(of: self.timers), first.time <= time else { return nil }
        unsafe self.firedTimer.set(first.spot.decoded.key)
        try self.timers.remove(from: first.spot, to: first.spot.decoded.end)
        let key = unsafe Self.key(ofTimer: self.firedTimer.bytes)
        return unsafe (first.time, RowKey(key.key.buffer, hash: key.lead))
    }

    // MARK: Expiry

    private static func changeTime(at spot: PageTree.Spot) -> Int64 {
        unsafe Int64(littleEndian: spot.decoded.value.start.loadUnaligned(as: Int64.self))
    }

    /// Records a key's last modification time.
    ///
    /// Only new keys are added to the expiry queue here. Existing keys are requeued when the expiry check examines
    /// them.
    func recordChange(of key: Position, at time: Int64) throws(RowStateError) {
        var spot = try self.entries.find(key.with(.lowest))
        if spot.hasEntry {
            guard Self.changeTime(at: spot) < time else { return }
            return unsafe self.entries.changeValue(at: &spot).storeBytes(of: time.littleEndian, as: Int64.self)
        }
        unsafe try self.entries.write(key.with(.lowest), byteCount: 8, at: spot).storeBytes(
            of: time.littleEndian,
            as: Int64.self
        )
        _ = unsafe try self.expiry.update(self.timer(of: key, at: time), byteCount: 0)
    }

    func recordRemoval(from key: Position) throws(RowStateError) {
        guard try self.entries.first(from: key.with(.empty)) == nil else {
            return unsafe try self.recordChange(of: key, at: self.clock)
        }
        let spot = try self.entries.find(key.with(.lowest))
        guard spot.hasEntry else { return }
        // If the key has been queued at an earlier time, that entry is dropped when it is examined.
        _ = try self.expiry.remove(self.timer(of: key, at: Self.changeTime(at: spot)))
        try self.entries.remove(from: spot, to: spot.decoded.end)
    }

    /// Removes the keys that were last modified before `time`, examining at most `limit` keys.
    ///
    /// Their timers are not removed.
    package func removeExpired(before time: Int64, limit: Int) throws(RowStateError) -> (keyCount: Int, isDone: Bool) {
        var (removedCount, examinedCount) = (0, 0)
        while let first = try self.first(of: self.expiry), first.time < time {
            guard examinedCount < limit else { return (removedCount, false) }
            examinedCount += 1
            unsafe self.examinedKey.set(first.spot.decoded.key)
            try self.expiry.remove(from: first.spot, to: first.spot.decoded.end)
            let key = unsafe Self.key(ofTimer: self.examinedKey.bytes)
            let spot = try self.entries.find(key)
            guard spot.hasEntry else { continue }
            var changed = Self.changeTime(at: spot)
            if changed == Self.unknownTime {
                changed = unsafe max(self.clock, time)
                try self.recordChange(of: key, at: changed)
            }
            if changed < time {
                _ = try self.removeEntries(from: key, below: .highest)
                removedCount += 1
            } else {
                _ = unsafe try self.expiry.update(self.timer(of: key, at: changed), byteCount: 0)
            }
        }
        return (removedCount, true)
    }
}
