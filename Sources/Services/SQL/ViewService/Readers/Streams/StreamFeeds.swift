package import CatalogCore
package import Columns
internal import Locks
internal import Platform
package import QueryExecution

/// The materialized views that one stream follows.
///
/// Isolation: any thread that may block.
package final class StreamFeeds: Sendable {
    private let readers: ViewReaders
    private let inputs: FollowedInputs

    /// The feeds by the OIDs that the stream's script has.
    private let feeds = Mutex<[Int: FollowedFeed]>([:])

    package init(_ readers: ViewReaders, forJob name: String) {
        (self.readers, self.inputs) = (readers, FollowedInputs(forJob: name))
    }

    /// Follows a view until ``close()`` is called.
    package func feed(of pinned: StoredObject) throws(QueryError) -> any ViewFeed {
        if let known = self.feeds.withLock({ $0[pinned.oid] }) { return known }
        // A script has only the name of a capture, and the tables that it reads as its columns.
        guard let view = pinned.isCapture ? try self.readers.store.latest()[pinned.key] : pinned else {
            throw QueryError("not-ready", "the capture of the database has not started yet", cause: .transient)
        }
        let tables: [String] = pinned.isCapture ? pinned.definition.fields.map(\.name) : []
        let follower: ViewFollower = self.readers.follower
        let feed: FollowedFeed = try self.readers.feeders.withLock { feeders throws(QueryError) in
            let feeder = if let known = feeders[view.oid] { known } else { try ViewFeeder(view, self.readers) }
            feeders[view.oid] = feeder
            let round: UInt64 = follower.state.withLock { $0.stream(view, tables: tables, at: follower.clock.now) }
            let feed = FollowedFeed(feeder, self.inputs, tables: tables, firstRound: round)
            feeder.add(feed)
            return feed
        }
        self.feeds.withLock { $0[pinned.oid] = feed }
        _ = follower.requestRound()
        return feed
    }

    package func close() {
        for feed in self.feeds.withLock({ exchange(&$0, with: [:]) }).values {
            self.readers.feeders.withLock { feeders in
                if feed.feeder.remove(feed) { feeders[feed.view.oid] = nil }
                self.readers.follower.state.withLock { $0.endStream(of: feed.view.oid, tables: feed.tables) }
            }
            feed.observe {}
        }
        self.inputs.end()
    }
}
