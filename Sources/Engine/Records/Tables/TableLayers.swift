package import FluentSyntax

/// The source of the current rows of a table that changes while a stream runs.
///
/// Isolation: any thread.
package protocol TableFollower: Sendable {
    /// A counter that is incremented whenever ``layers()`` may return something else.
    var changes: ChangeCounter { get }

    /// Returns immutable tables, newest first, of which the first that has a key decides.
    func layers() throws(EvaluationError.Code) -> [LookupTable]

    /// Waits until the layers have every row that was written by the given time, or by now if that is earlier.
    ///
    /// - Returns: A time up to which the next call would not wait.
    func wait(for time: Int64) throws(EvaluationError.Code) -> Int64

    /// Lets the rows of a new file take effect.
    func noteCheckpoint()
}

/// One subtask's view of a table that changes or has versions.
final class TableLayers {
    private let follower: (any TableFollower)?
    private let changes: ChangeCounter?
    let hasVersions: Bool
    private var layers: [LookupTable]
    private var seenChanges: UInt64?
    private var completeTime: Int64

    init(_ table: LookupTable) {
        (self.follower, self.changes, self.hasVersions) = (table.follower, table.follower?.changes, table.hasVersions)
        self.layers = [table]
        self.completeTime = table.follower != nil && table.hasVersions ? .min : .max
    }

    /// Makes the layers current, and complete for a record with the given event time.
    @inline(__always)
    func update(for time: Int64) throws(EvaluationError.Code) {
        if time > self.completeTime { self.completeTime = try self.follower?.wait(for: time) ?? .max }
        guard let changes = self.changes?.value, changes != self.seenChanges else { return }
        self.layers = try self.follower?.layers() ?? []
        self.seenChanges = changes
    }

    /// Returns the row of a key at an event time, which is valid until the next update.
    func record(of key: Value, at time: Int64, encodedIn buffer: inout ByteBuffer) throws(ValueWalkError) -> Bytes? {
        try LookupTable.record(of: key, encodedIn: &buffer) {
            self.layers.record(of: $0, at: time)
        } spelled: { number in
            let keys = self.layers.lazy.compactMap { $0.entry(ofSpelledNumber: number)?.key }
            return keys.compactMap { self.layers.record(of: $0, at: time) }.first
        }
    }
}

extension [LookupTable] {
    /// Returns the row of an encoded key in layers that are ordered from newest to oldest.
    func record(of key: Bytes, at time: Int64) -> Bytes? {
        var best: (time: Int64, record: Bytes)?
        for layer in self {
            guard let record = layer.entry(of: key)?.record else { continue }
            guard layer.hasVersions else { return record.count == 0 ? nil : record }
            guard let version = RowVersions(record).version(at: time) else { continue }
            if best.map({ version.time > $0.time }) ?? true { best = version }
        }
        return best?.record.count == 0 ? nil : best?.record
    }
}

/// The rows of one key, by the times from which they are valid.
///
/// The bytes are a u32 count, an i64 time and a u32 end offset for each row, and the rows. An empty row is a deletion.
struct RowVersions {
    private let bytes: Bytes
    private static let indexBytes: Int = 12

    init(_ bytes: Bytes) { self.bytes = bytes }

    var count: Int { Int(self.bytes.littleEndian(UInt32.self, at: 0)) }

    subscript(index: Int) -> (time: Int64, record: Bytes) {
        let place: Int = 4 + index * Self.indexBytes
        let start: Int =
            index == 0 ? 4 + self.count * Self.indexBytes : Int(self.bytes.littleEndian(UInt32.self, at: place - 4))
        let end = Int(self.bytes.littleEndian(UInt32.self, at: place + 8))
        return (self.bytes.littleEndian(Int64.self, at: place), self.bytes.slice(start, end))
    }

    /// Returns the last version that is valid at the given time.
    func version(at time: Int64) -> (time: Int64, record: Bytes)? {
        var (lower, upper) = (0, self.count)
        while lower < upper {
            let middle: Int = (lower + upper) / 2
            if self[middle].time <= time { lower = middle + 1 } else { upper = middle }
        }
        return lower == 0 ? nil : self[lower - 1]
    }

    /// Appends versions that are sorted by time.
    static func append(_ versions: [(time: Int64, record: Bytes)], to buffer: inout ByteBuffer) {
        buffer.append(littleEndian: UInt32(versions.count))
        var end: Int = 4 + versions.count * Self.indexBytes
        for version in versions {
            end += version.record.count
            buffer.append(littleEndian: version.time)
            buffer.append(littleEndian: UInt32(clamping: end))
        }
        for version in versions { buffer.append(version.record) }
    }
}
