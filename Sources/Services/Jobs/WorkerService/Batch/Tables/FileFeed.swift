internal import ConnectorKit
internal import Engine
internal import Platform
internal import SimulationSwitch

/// The rows of a table over files or a database, which are replaced as a whole.
final class FileFeed: TableFeed {
    private let table: RecordTable
    private let bytesLimit: Int
    /// The listing that has been read or refused, and the one that the previous poll has found.
    private var loaded: [String]
    private var seen: [String]
    private var pace = ReloadPace()

    private(set) var layers: [LookupTable]
    let wakeup = Wakeup()
    var completeTime: Int64 { .max }
    var summary: String { self.table.source.summary }
    var pauseMilliseconds: Int64 { 1_000 }
    var waitsForCheckpoint: Bool { !self.table.isDatabase }

    init(_ table: RecordTable, bytesLimit: Int) throws(ConnectorError) {
        let splits: [Split] = try table.splits()
        let listing: [String] = Self.listing(splits)
        (self.table, self.bytesLimit, self.loaded, self.seen) = (table, bytesLimit, listing, listing)
        self.layers = [try table.read(splits, bytesLimit: bytesLimit)]
    }

    private static func listing(_ splits: [Split]) -> [String] {
        splits.map { "\($0.resource) \($0.weightBytes) \($0.version ?? LocalDisk.changeMark(of: $0.resource) ?? "")" }
    }

    func poll() -> Bool {
        guard !FixedEnvironment.isOn, self.pace.begin(isDatabase: self.table.isDatabase) else { return false }
        defer { self.pace.end() }
        let splits: [Split]
        do { splits = try self.table.splits() } catch {
            // A file can be missing for a moment while it is being replaced.
            if exchange(&self.seen, with: []).isEmpty { self.table.reportOldRows(error.message, about: self.summary) }
            return false
        }
        let listing: [String] = Self.listing(splits)
        // A file that is still being written differs between two polls.
        let isStable: Bool = exchange(&self.seen, with: listing) == listing
        guard self.table.isDatabase || isStable && listing != self.loaded else { return false }
        do throws(ConnectorError) {
            let rows: LookupTable = try self.table.read(splits, bytesLimit: self.bytesLimit)
            if !self.table.isDatabase, try Self.listing(self.table.splits()) != listing { return false }
            // A program that rewrites a file empties it first, and may pause after any record.
            let hasShrunk: Bool = !self.table.isDatabase && rows.recordCount < self.layers[0].recordCount
            if hasShrunk, splits.contains(where: { LocalDisk.isBeingWritten($0.resource) }) { return false }
            self.loaded = listing
            if hasShrunk, let empty = splits.first(where: { $0.weightBytes == 0 }) {
                self.table.reportOldRows("'\(empty.resource)' is empty", about: "\(listing)")
                return false
            }
            self.layers = [rows]
            return true
        } catch {
            if error.domain == .user { self.loaded = listing }
            self.table.reportOldRows(error.message, about: "\(listing)")
            return false
        }
    }
}

/// The schedule of a repeated read, which takes at most a fifth of the time.
package struct ReloadPace: Sendable {
    /// The least pause between two reads of a database, and between two listings of files.
    private static let databaseMilliseconds: Int64 = 5_000
    private static let fileMilliseconds: Int64 = 900
    private static let pauseRatio: Int64 = 4

    private var startedAt: Int64 = SystemMonotonicClock().milliseconds
    private var endedAt: Int64 = SystemMonotonicClock().milliseconds

    /// The durations of the last two reads, of which one may have waited for the end of an outage.
    private var durations: (Int64, Int64) = (0, 0)

    package init() {}

    /// Returns whether a read is due, in which case ``end()`` must follow it.
    package mutating func begin(isDatabase: Bool) -> Bool {
        let now: Int64 = SystemMonotonicClock().milliseconds
        let least: Int64 = isDatabase ? Self.databaseMilliseconds : Self.fileMilliseconds
        guard now - self.endedAt >= max(least, Self.pauseRatio * min(self.durations.0, self.durations.1)) else {
            return false
        }
        self.startedAt = now
        return true
    }

    package mutating func end() {
        self.endedAt = SystemMonotonicClock().milliseconds
        self.durations = (self.durations.1, self.endedAt - self.startedAt)
    }
}
