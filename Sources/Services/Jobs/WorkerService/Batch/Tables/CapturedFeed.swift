internal import ConnectorKit
internal import Engine
internal import Platform

/// The rows of a table over captured changes, which is loaded again after its temporary capture has been lost.
final class CapturedFeed: TableFeed {
    private var feed: LogFeed?
    private let load: () throws(ConnectorError) -> LogFeed
    private var pace = ReloadPace()
    private(set) var layers: [LookupTable]
    let summary: String
    let wakeup: Wakeup

    var completeTime: Int64 { .max }
    var pauseMilliseconds: Int64 { 50 }
    var waitsForCheckpoint: Bool { false }

    init(_ feed: LogFeed, load: @escaping () throws(ConnectorError) -> LogFeed) {
        (self.feed, self.load) = (feed, load)
        (self.layers, self.summary, self.wakeup) = (feed.layers, feed.summary, feed.wakeup)
    }

    func poll() throws(ConnectorError) -> Bool {
        if let feed = self.feed {
            // An error that does not come from the lost capture recurs when the table is loaded.
            guard let hasChanged = try? feed.poll() else {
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
            return false
        }
        self.layers = self.feed?.layers ?? self.layers
        return true
    }
}
