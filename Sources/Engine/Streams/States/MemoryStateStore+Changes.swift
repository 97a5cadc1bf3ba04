/// The changes to a ``MemoryStateStore`` or a ``SegmentStore`` since its last snapshot.
///
/// Isolation: the same as that of the owning store.
final class TrackedChanges {
    /// The numbers of the changed entries, without duplicates.
    ///
    /// Some of these entries may since have been removed.
    var numbers: [Int] = []

    /// The deleted keys that may still exist in a checkpoint.
    ///
    /// Some of them may have been added again since.
    var removed = ByteBuffer()
    var removedCount = 0

    var keyCount: Int { self.numbers.count + self.removedCount }

    var bytes: Int { self.numbers.capacity * MemoryLayout<Int>.stride + self.removed.count }

    /// The size in bytes that the deletion log may always reach, however small the store is.
    static let removedBytesAllowed = 1 << 20
}

extension MemoryStateStore {
    /// Records that an entry is new or about to change.
    mutating func note(_ number: Int) {
        guard self.changes != nil, !self.entries[number].isNoted else { return }
        self.entries[number].isNoted = true
        self.changes?.numbers.append(number)
    }

    /// Records that the given entry's key is about to be deleted.
    mutating func noteRemoved(_ number: Int) {
        guard self.changes != nil else { return }
        let key = self.key(number)
        self.changes?.noteRemoved(key)
        // Stop tracking once the log of deletions is large compared with the state itself.
        let limit = TrackedChanges.removedBytesAllowed + self.heldBytes / 2
        if let bytes = self.changes?.bytes, bytes > limit { self.forgetChanges() }
    }

    private mutating func forgetChanges() {
        for number in self.changes?.numbers ?? [] { self.entries[number].isNoted = false }
        self.changes = nil
    }

    package mutating func noteChanges() {
        self.forgetChanges()
        for number in self.entries.indices { self.entries[number].isHeld = true }
        self.changes = TrackedChanges()
    }

    package var encodedBytes: Int {
        self.entryCount * ProcessSnapshot.recordBytes + self.contentBytes
            + 8 * (self.timers.count - self.freeTimers.count)
    }

    private func append(_ number: Int, to encoder: inout KeyEncoder) {
        guard self.entries[number].isLive else { return }
        encoder.append(self.key(number), self.state(number), self.times(number))
    }

    package mutating func freeze() -> any FrozenState {
        var encoder = KeyEncoder(.everything)
        for number in self.entries.indices { self.append(number, to: &encoder) }
        self.noteChanges()
        return encoder.finish().content
    }

    package mutating func freezeChanges() -> FrozenChanges? {
        guard let changes = self.changes, changes.keyCount <= self.keyCount / 2 else { return nil }
        var encoder = KeyEncoder(.changes)
        changes.forEachRemoved { encoder.appendRemoval(of: $0) }
        for number in changes.numbers {
            (self.entries[number].isNoted, self.entries[number].isHeld) = (false, true)
            self.append(number, to: &encoder)
        }
        self.changes = TrackedChanges()
        return encoder.finish()
    }

    package func freezeStretch(_ byteCount: Int, from cursor: [UInt8]) -> FrozenStretch {
        var encoder = KeyEncoder(.changes)
        var number = KeyEncoder.index(cursor)
        while number < self.entries.count, encoder.byteCount < byteCount {
            self.append(number, to: &encoder)
            number += 1
        }
        return FrozenStretch(
            keys: encoder.finish(),
            next: number < self.entries.count ? KeyEncoder.cursor(number) : nil
        )
    }
}

extension TrackedChanges {
    func noteRemoved(_ key: StateKey) {
        key.append(to: &self.removed)
        self.removedCount += 1
    }

    func forEachRemoved(_ body: (StateKey) -> Void) {
        var reader = StateReader(self.removed.bytes)
        for _ in 0..<self.removedCount {
            guard let key = try? StateKey(&reader) else {
                preconditionFailure("cannot decode a key in the log of deletions")
            }
            body(key)
        }
    }
}
