internal import Columns
internal import RowState

/// The number of an outer or semi join's stored rows that have no match yet, by key group and period of event time.
///
/// The counts are entries of the join's store, so they are checkpointed and rescaled with its rows. Their key has no
/// bytes, and their tag follows those of the two sides.
final class UnmatchedTimes {
    private static let tag: UInt8 = 2
    /// A period has at least 2 to the power of this number of microseconds, and at most a sixteenth of the interval.
    private static let leastPeriodBits: Int = 18
    private static let changesLimit: Int = 4_096

    private let store: OperatorState
    private let cursor: RowState.RowCursor
    private let groups: Range<Int>
    private let period: Int64
    private let entry = EntryKey()
    /// The changes that are not in the store yet, by the sum of a period's start and a key group.
    private var changes: [Int64: Int64] = [:]

    init(_ store: OperatorState, interval: UInt64, _ context: StreamContext) {
        (self.store, self.cursor) = (store, RowCursor(store.store))
        self.groups = KeyGroups.groups(of: context.subtask, parallelism: context.parallelism)
        self.period = 1 << max(UInt64.bitWidth - interval.leadingZeroBitCount - 5, Self.leastPeriodBits)
    }

    private static func key(of group: Int) -> RowKey {
        let shift: Int = UInt64.bitWidth - KeyGroups.count.trailingZeroBitCount
        return unsafe RowKey(Bytes.empty.raw, hash: UInt64(group) << shift)
    }

    func add(_ change: Int64, at time: Int64, of key: RowKey) throws(QueryError) {
        self.changes[time & -self.period | Int64(KeyGroups.group(of: key.hash)), default: 0] &+= change
        if self.changes.count >= Self.changesLimit { try self.flush() }
    }

    func flush() throws(QueryError) {
        for (place, change) in self.changes.sorted(by: { $0.key < $1.key }) where change != 0 {
            let (key, entry) = (
                Self.key(of: Int(place & (self.period - 1))), self.entry(Self.tag, place & -self.period)
            )
            let stored: Bytes?
            do { stored = try unsafe self.store.store.get(key, entry.raw).map { unsafe Bytes($0) } } catch {
                throw .init(error)
            }
            let count: Int64 = try (stored?.storedInteger(0) ?? 0) &+ change
            guard count > 0 else {
                try self.store.remove(key, entry)
                continue
            }
            do {
                let value = try unsafe self.store.store.update(key, entry.raw, byteCount: 8).value
                unsafe value.storeBytes(of: count.littleEndian, as: Int64.self)
            } catch { throw .init(error) }
        }
        self.changes.removeAll(keepingCapacity: true)
    }

    /// Returns a lower bound on the times of the rows, all of which are known to be at least `retained`.
    func earliest(from retained: Int64) throws(QueryError) -> Int64? {
        var earliest: Int64?
        for group in self.groups {
            self.cursor.start(Self.key(of: group), from: self.entry(Self.tag, retained & -self.period))
            guard try self.cursor.step() else { continue }
            earliest = min(earliest ?? .max, max(try EntryKey.number(0, in: self.cursor.entryBytes), retained))
        }
        return earliest
    }
}
