/// The incremental checkpoints of per-key windows in memory.
///
/// The state of a key has the format of ``StoredWindows``, so a checkpoint restores into memory or onto disk.
extension SegmentStore: CheckpointedKeys {
    var keyCount: Int { self.liveCount }

    /// Records that a segment is new or has changed.
    @inline(__always) mutating func note(_ number: Int) {
        guard !self.segments[number].isNoted, let changes = self.changes else { return }
        self.segments[number].isNoted = true
        changes.numbers.append(number)
    }

    mutating func noteRemoved(_ segment: Segment) {
        self.encodedBytes -= Int(segment.storedBytes)
        self.removedBytes += Int(segment.storedBytes)
        guard segment.storedBytes > 0, let changes = self.changes else { return }
        changes.noteRemoved(Self.key(of: segment))
    }

    /// Records the size of a segment in a checkpoint.
    mutating func setStoredBytes(_ byteCount: Int, of number: Int) {
        let byteCount = Int32(clamping: byteCount)
        self.encodedBytes += Int(byteCount) - Int(self.segments[number].storedBytes)
        self.segments[number].storedBytes = byteCount
    }

    private static func key(of segment: Segment) -> StateKey {
        unsafe StateKey(segment.key, longKey: UnsafeRawPointer(bitPattern: segment.longKey))
    }

    /// Appends a window in the format of ``StoredWindows``.
    mutating func appendWindow(_ number: Int, to state: inout ByteBuffer) {
        WindowMetadata(self.segments[number]).append(to: &state)
        let start = state.count
        state.append(littleEndian: UInt32(0))
        let states = unsafe self.states(of: number)
        unsafe self.states.table.encode(states, into: &state)
        state.replace(at: start, littleEndian: UInt32(state.count - start - 4))
    }

    /// Encodes all windows of a key, if the segment is the key's first.
    private mutating func append(_ first: Int, to encoder: inout KeyEncoder, _ scratch: inout Scratch) {
        guard self.segments[first].isLive, self.segments[first].isFirst else { return }
        scratch.numbers.removeAll(keepingCapacity: true)
        var next = first + 1
        while next > 0 {
            scratch.numbers.append(next - 1)
            next = self.segments[next - 1].next
        }
        scratch.state.removeAll(capacityLimit: 1 << 20)
        // A restore computes the due time from the windows.
        scratch.state.append(littleEndian: Int64.max)
        while let number = scratch.numbers.popLast() {
            let start = scratch.state.count
            self.appendWindow(number, to: &scratch.state)
            self.setStoredBytes(scratch.state.count - start + ProcessSnapshot.recordBytes, of: number)
            self.segments[number].isNoted = false
        }
        encoder.append(Self.key(of: self.segments[first]), StoredState(value: scratch.state.bytes, writtenAt: 0), [])
    }

    private struct Scratch: ~Copyable {
        var numbers: [Int] = []
        var state = ByteBuffer()
    }

    mutating func noteChanges() {
        for number in self.changes?.numbers ?? [] { self.segments[number].isNoted = false }
        self.changes = TrackedChanges()
    }

    mutating func freeze() -> any FrozenState {
        var encoder = KeyEncoder(.everything)
        var scratch = Scratch()
        for number in self.segments.indices { self.append(number, to: &encoder, &scratch) }
        self.noteChanges()
        return encoder.finish().content
    }

    mutating func freezeChanges() -> FrozenChanges? {
        guard let changes = self.changes, changes.keyCount <= self.liveCount / 2 else { return nil }
        var encoder = KeyEncoder(.changes)
        var scratch = Scratch()
        changes.forEachRemoved { key in
            guard let first = unsafe self.numbers(of: key.words, longKey: key.longKey).first else {
                return encoder.appendRemoval(of: key)
            }
            self.note(first)
        }
        for number in changes.numbers where self.segments[number].isNoted && self.segments[number].isLive {
            let key = Self.key(of: self.segments[number])
            var first = number
            if !self.segments[number].isFirst { first = unsafe self.numbers(of: key.words, longKey: key.longKey)[0] }
            self.append(first, to: &encoder, &scratch)
        }
        self.noteChanges()
        return encoder.finish()
    }

    /// Returns the next keys of a sweep, which starts again after a compaction.
    ///
    /// The first segment of a key is replaced only by a change, so no unchanged key is missed.
    mutating func freezeStretch(_ byteCount: Int, from cursor: [UInt8]) -> FrozenStretch {
        let generation = KeyEncoder.cursor(self.generation)
        var number = cursor.dropFirst(8).elementsEqual(generation) ? KeyEncoder.index(cursor) : 0
        var encoder = KeyEncoder(.changes)
        var scratch = Scratch()
        while number < self.segments.count, encoder.byteCount < byteCount {
            self.append(number, to: &encoder, &scratch)
            number += 1
        }
        let next = number < self.segments.count ? KeyEncoder.cursor(number) + generation : nil
        return FrozenStretch(keys: encoder.finish(), next: next)
    }
}
