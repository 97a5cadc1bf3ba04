/// The changes to a ``MemoryStateStore`` since its last snapshot.
///
/// Isolation: the same as that of the owning store.
final class TrackedChanges {
    /// The numbers of the changed entries, without duplicates.
    ///
    /// Some of these entries may since have been removed.
    fileprivate var numbers: [Int] = []

    /// The deleted keys that may still exist in a checkpoint.
    ///
    /// Some of them may have been added again since.
    fileprivate var removed = ByteBuffer()
    fileprivate var removedCount = 0

    fileprivate var keyCount: Int { self.numbers.count + self.removedCount }

    var bytes: Int { self.numbers.capacity * MemoryLayout<Int>.stride + self.removed.count }

    /// The size in bytes that the deletion log may always reach, however small the store is.
    fileprivate static let removedBytesAllowed = 1 << 20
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

    package mutating func freeze() -> any FrozenState {
        var chunks: [[UInt8]] = []
        var writer = ProcessSnapshotWriter(.everything)
        for number in self.entries.indices where self.entries[number].isLive {
            writer.append(self.key(number), self.state(number), self.times(number)) { chunks.append($0) }
        }
        writer.end { chunks.append($0) }
        self.noteChanges()
        return EncodedState(chunks)
    }

    package mutating func freezeChanges() -> FrozenChanges? {
        guard let changes = self.changes, changes.keyCount <= self.keyCount / 2 else { return nil }
        var chunks: [[UInt8]] = []
        var writer = ProcessSnapshotWriter(.changes)
        changes.forEachRemoved { key in writer.appendRemoval(of: key) { chunks.append($0) } }
        for number in changes.numbers {
            self.entries[number].isNoted = false
            guard self.entries[number].isLive else { continue }
            self.entries[number].isHeld = true
            writer.append(self.key(number), self.state(number), self.times(number)) { chunks.append($0) }
        }
        writer.end { chunks.append($0) }
        self.changes = TrackedChanges()
        return FrozenChanges(content: EncodedState(chunks), keyCount: changes.keyCount)
    }
}

extension TrackedChanges {
    fileprivate func noteRemoved(_ key: StateKey) {
        key.append(to: &self.removed)
        self.removedCount += 1
    }

    fileprivate func forEachRemoved(_ body: (StateKey) -> Void) {
        var reader = StateReader(self.removed.bytes)
        for _ in 0..<self.removedCount {
            guard let key = try? StateKey(&reader) else {
                preconditionFailure("cannot decode a key in the log of deletions")
            }
            body(key)
        }
    }
}
