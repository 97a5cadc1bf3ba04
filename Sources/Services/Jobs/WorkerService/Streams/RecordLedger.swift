internal import Engine
internal import JobPlan
package import JobsCore
internal import Locks
internal import WireFormat

/// The record counts of all subtasks of a stream, both at present and at their latest checkpoint barriers.
///
/// Isolation: any thread.
package final class RecordLedger: Sendable {
    /// A subtask of one source, or of a stage, for which `source` is 0.
    package struct Key: Hashable, Sendable {
        package let subtask: StreamSubtaskID
        package var source = 0
    }

    private struct Entry: Hashable {
        var current = SubtaskCounts()
        var checkpoint = Int64.min
        var atBarrier = SubtaskCounts()
    }

    /// The state request number under which a worker sends its counts.
    ///
    /// No request has this number, so a manager of an earlier release ignores the message.
    static let requestNumber: UInt64 = 0

    private let state = Mutex<(entries: [Key: Entry], changed: Set<Key>)>(([:], []))

    func set(_ counts: SubtaskCounts, of key: Key) { self.update(key) { $0.current = counts } }

    /// Assigns the current counts to a checkpoint.
    ///
    /// `merged` counts the records that were merged into rows in flight, each of which is one record after a restore.
    func freeze(_ key: Key, checkpoint: Int64, merged: Int = 0) {
        self.update(key) { entry in
            (entry.checkpoint, entry.atBarrier) = (checkpoint, entry.current)
            entry.atBarrier.records.received += Int64(merged)
        }
    }

    private func update(_ key: Key, _ change: (inout Entry) -> Void) {
        self.state.withLock { state in
            var entry = state.entries[key] ?? Entry()
            change(&entry)
            if state.entries.updateValue(entry, forKey: key) != entry { state.changed.insert(key) }
        }
    }

    /// Returns the counts that belong to a checkpoint, or the current counts if `checkpoint` is nil.
    ///
    /// A subtask that has not seen the checkpoint's barrier had finished before it, so its current counts apply.
    package func counts(at checkpoint: Int64?) -> [Key: SubtaskCounts] {
        self.state.withLock { $0.entries.mapValues { $0.checkpoint == checkpoint ? $0.atBarrier : $0.current } }
    }

    /// Encodes the entries that have changed since the last call, or returns nil if there are none.
    func takeChanges() -> [UInt8]? {
        let changes = self.state.withLock { state in
            let keys = exchange(&state.changed, with: [])
            return Array(state.entries.filter { keys.contains($0.key) })
        }
        guard !changes.isEmpty else { return nil }
        var writer = MessageWriter()
        writer.write(changes) { change, writer in
            change.key.subtask.write(to: &writer)
            writer.write(Int64(change.key.source))
            change.value.current.write(to: &writer)
            writer.write(change.value.checkpoint)
            change.value.atBarrier.write(to: &writer)
        }
        // The previous release has no counters, and reads nothing after the entries.
        if changes.contains(where: { !$0.value.current.counters.isEmpty }) {
            for counts in changes.flatMap({ [$0.value.current, $0.value.atBarrier] }) {
                writer.write(counts.counters.sums.sorted { $0.key < $1.key }) { counter, writer in
                    writer.write(counter.key)
                    writer.write(Int64(clamping: counter.value))
                }
            }
        }
        return writer.bytes
    }

    /// Applies the changes of another process.
    func merge(_ bytes: [UInt8]) throws(MessageError) {
        var reader = MessageReader(bytes)
        var changes = try reader.readArray { reader throws(MessageError) in
            let key = Key(subtask: try StreamSubtaskID(from: &reader), source: try reader.readCount())
            let (current, checkpoint) = (try SubtaskCounts(from: &reader), try reader.read(Int64.self))
            return (key, Entry(current: current, checkpoint: checkpoint, atBarrier: try SubtaskCounts(from: &reader)))
        }
        for index in changes.indices where reader.position < bytes.count {
            for path in [\Entry.current, \Entry.atBarrier] {
                let sums = try reader.readArray { reader throws(MessageError) in
                    (try reader.readText(), try reader.read(Int64.self))
                }
                for (name, sum) in sums { changes[index].1[keyPath: path].counters.add(Int128(sum), to: name) }
            }
        }
        self.state.withLock { $0.entries.merge(changes) { $1 } }
    }
}

extension SubtaskCounts {
    fileprivate func write(to writer: inout MessageWriter) {
        for (_, path) in RecordCounts.fields { writer.write(self.records[keyPath: path]) }
        writer.write(self.lateByPort) { count, writer in writer.write(count) }
        writer.write(self.resumedSplits) { name, writer in writer.write(name) }
        writer.write(self.jumpMilliseconds)
        writer.write(self.jump)
    }

    fileprivate init(from reader: inout MessageReader) throws(MessageError) {
        self.init()
        for (_, path) in RecordCounts.fields { self.records[keyPath: path] = try reader.read() }
        self.lateByPort = try reader.readArray { reader throws(MessageError) in try reader.read(Int64.self) }
        self.resumedSplits = try reader.readArray { reader throws(MessageError) in try reader.readText() }
        self.jumpMilliseconds = try reader.read()
        self.jump = try reader.readText()
    }
}

extension RecordCounts {
    init(received: Int, rejected: Int, _ steps: StepCounts) {
        self.init()
        (self.received, self.rejected, self.emitted) = (Int64(received), Int64(rejected), Int64(steps.sent))
        (self.filtered, self.unmatched) = (Int64(steps.filtered), Int64(steps.unmatched))
    }
}
