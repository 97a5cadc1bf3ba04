internal import ConnectorKit
internal import Engine
internal import Platform

/// The rows of a table over captured changes, which is loaded again after a migration or the loss of its capture.
final class CapturedFeed: TableFeed {
    private let table: RecordTable
    private var feed: LogFeed?
    private let load: () throws(ConnectorError) -> LogFeed
    private var pace = ReloadPace()
    private(set) var layers: [LookupTable]
    let summary: String
    let wakeup: Wakeup

    var completeTime: Int64 { .max }
    var pauseMilliseconds: Int64 { 50 }
    var waitsForCheckpoint: Bool { false }

    init(_ table: RecordTable, _ feed: LogFeed, load: @escaping () throws(ConnectorError) -> LogFeed) {
        (self.table, self.feed, self.load) = (table, feed, load)
        (self.layers, self.summary, self.wakeup) = (feed.layers, feed.summary, feed.wakeup)
    }

    func poll() throws(ConnectorError) -> Bool {
        if let feed = self.feed {
            // An error that does not come from the lost capture recurs when the table is loaded.
            guard !feed.hasMissedChanges(), let hasChanged = try? feed.poll() else {
                self.feed = nil
                return false
            }
            self.layers = feed.layers
            return hasChanged
        }
        guard self.pace.begin(isDatabase: false) else { return false }
        defer { self.pace.end() }
        do { self.feed = try self.load() } catch {
            if error.domain == .user { throw error }
            self.table.reportOldRows(error.message, about: self.summary)
            return false
        }
        self.layers = self.feed?.layers ?? self.layers
        return true
    }
}
