internal import ConnectorKit
internal import CoreTypes

/// A reader of followed files that receives their records from the nodes that have them.
final class SpreadReader: FileStreamReader {
    private struct Source {
        let node: UInt32
        let feed: NodeFeed
        var status = NodeFeed.Status()

        /// The reader's index of each of the feed's splits.
        var splits: [Int] = []
    }

    private struct Entry {
        let node: UInt32

        /// The index of the source, or nil if the node is down and the split is not read.
        let source: Int?
        var state: FollowReply.SplitState
        var checkpoint: (position: Int64, name: String)?
    }

    /// The silence of a node after which its files no longer count as read to their ends, and so hold the watermark.
    private static let silenceMilliseconds: Int64 = 2_000

    /// The time after which an unanswered request is reported.
    private static let warningMilliseconds: Int64 = 10_000

    private let following: ClusterFollowing
    private let readsFolders: Bool
    private let shapes = RecordedShapes()
    private let wake: @Sendable () -> Void
    private var sources: [Source] = []
    private var splits: [Entry] = []
    private var current: (source: Int, page: RecordPage)?
    private var turn: Int = 0
    private var polledAt: Int64 = 0

    init(_ following: ClusterFollowing, readsFolders: Bool, wake: @escaping @Sendable () -> Void) {
        self.following = following
        self.readsFolders = readsFolders
        self.wake = wake
    }

    func add(_ splits: [StreamSplit]) throws(ConnectorError) {
        self.shapes.reset()
        var added: [Int: [StreamSplit]] = [:]
        for split in splits {
            guard let name = NodeSplitName(split.name) else {
                throw ConnectorError(.internal, retry: .never, "the split '\(split.name)' names no node")
            }
            guard !name.isDormant else {
                let state = FollowReply.SplitState(
                    index: 0,
                    name: name.local,
                    end: split.position,
                    isCaughtUp: true,
                    isRetired: true
                )
                self.splits.append(Entry(node: name.node, source: nil, state: state))
                continue
            }
            let source = self.sources.firstIndex { $0.node == name.node } ?? self.sources.count
            if source == self.sources.count {
                let feed = try NodeFeed(node: name.node, self.following, wake: self.wake)
                self.sources.append(Source(node: name.node, feed: feed))
            }
            let state = FollowReply.SplitState(index: self.sources[source].splits.count, name: name.local)
            self.sources[source].splits.append(self.splits.count)
            self.sources[source].status.coveredAt = nil
            self.splits.append(Entry(node: name.node, source: source, state: state))
            added[source, default: []].append(StreamSplit(name: name.local, position: split.position))
        }
        for (source, splits) in added { self.sources[source].feed.add(splits) }
        self.following.noteAssigned(splits.count)
    }

    func setPaused(_ split: Int, _ isPaused: Bool) throws(ConnectorError) {
        guard let source = self.splits[split].source else { return }
        self.sources[source].feed.setPaused(self.splits[split].state.index, isPaused)
    }

    func poll(into block: MessageBlock) throws(ConnectorError) {
        block.removeAll()
        block.reader = self
        self.polledAt = self.following.route.files.clock.now()
        if self.current?.page.isAtEnd == true { self.current = nil }
        for _ in self.sources.indices where self.current == nil {
            self.turn = (self.turn + 1) % self.sources.count
            let (reply, status) = try self.sources[self.turn].feed.take()
            self.sources[self.turn].status = status
            guard let reply else { continue }
            let indices = self.sources[self.turn].splits
            for state in reply.states where state.index < indices.count {
                self.splits[indices[state.index]].state = state
                self.splits[indices[state.index]].checkpoint = nil
            }
            if !reply.records.isEmpty { self.current = (self.turn, RecordPage(reply.records)) }
        }
        guard let (source, page) = self.current, !page.move(into: block, splits: self.sources[source].splits) else {
            return
        }
        throw ConnectorError(.internal, retry: .never, "node \(self.sources[source].node) sent malformed records")
    }

    func checkpointName(of split: Int, at position: Int64) -> String {
        let entry = self.splits[split]
        if let known = entry.checkpoint, known.position == position { return known.name }
        var local = entry.state.name
        // The node's name describes the end of its last reply, and a checkpoint may fall before that.
        if entry.state.isRetired, entry.state.end != position,
            var bookmark = FileBookmark(StreamSplit(name: local, position: position))
        {
            bookmark.isRetired = false
            local = bookmark.name
        }
        let name = NodeSplitName(node: entry.node, local: local).text
        self.splits[split].checkpoint = (position, name)
        return name
    }

    func place(of split: Int) -> SplitPlace {
        let path = NodePath(node: self.splits[split].node, path: FileBookmark.path(in: self.splits[split].state.name))
        let shown = self.following.settings.selection.isPerNode ? path.description : path.path
        var place = self.readsFolders ? FolderFields.place(of: path.path, shownAs: shown) : SplitPlace(file: shown)
        guard self.splits[split].source != nil else { return place }
        place.shape = self.shapes.shape(of: path.description) {
            try self.following.route.cluster.open($0) ?? StoredFile(NodePath.path(of: $0))
        }
        return place
    }

    func endPosition(of split: Int) -> Int64? {
        guard let source = self.splits[split].source else { return self.splits[split].state.end }
        let isRecent = self.sources[source].status.repliedAt.map { self.polledAt - $0 < Self.silenceMilliseconds }
        return isRecent == true ? self.splits[split].state.end : nil
    }

    func advance(of split: Int) -> SplitAdvance {
        self.splits[split].state.isCaughtUp && self.endPosition(of: split) != nil ? .caughtUp : .reading
    }

    func isRetired(_ split: Int) -> Bool { self.splits[split].state.isRetired }

    var expectsSplit: Bool { self.sources.contains { $0.status.expectsSplit } }

    var warning: String? {
        self.following.route.files.unloggedWarning ?? self.sources.compactMap(self.obstacle).first
    }

    private func obstacle(of source: Source) -> String? {
        guard let askedAt = source.status.askedAt, self.polledAt - askedAt >= Self.warningMilliseconds else {
            return source.status.obstacle.map { "node \(source.node): \($0)" }
        }
        return "node \(source.node) is not responding, so its files are not being read"
    }

    var readerCapabilities: ReaderCapabilities {
        ReaderCapabilities {
            ($0.files, $0.coverage.knowledge, $0.coverage.awaitsSplits) = (self, .polled, true)
            $0.coverage.age = {
                let times: [Int64?] = self.sources.map(\.status.coveredAt) + [self.following.assignedAt]
                guard !times.contains(nil), self.current?.page.isAtEnd != false else { return nil }
                return times.compactMap(\.self).min().map { self.following.route.files.clock.now() - $0 }
            }
        }
    }

    func remove(_ splits: [Int]) { preconditionFailure("a followed file never expires, because it may reappear") }

    func publish(_ positions: [StreamSplit]) {}

    func close() {
        for source in self.sources { source.feed.close() }
    }
}

/// The reader of an additional worker, which learns from its first split whether it opens the files itself.
final class UndecidedReader: FileStreamReader {
    private var reader: any FileStreamReader
    private var spread: SpreadReader?

    init(local: FollowingReader, spread: SpreadReader) {
        self.reader = local
        self.spread = spread
    }

    func add(_ splits: [StreamSplit]) throws(ConnectorError) {
        if let first = splits.first, let spread = self.spread.take(), NodeSplitName(first.name) != nil {
            self.reader.close()
            self.reader = spread
        }
        try self.reader.add(splits)
    }

    var readerCapabilities: ReaderCapabilities {
        var capabilities = self.reader.readerCapabilities
        capabilities.files = self
        capabilities.coverage.age = { self.reader.readerCapabilities.coverage.age() }
        return capabilities
    }

    var expectsSplit: Bool { self.reader.expectsSplit }
    var warning: String? { self.reader.warning }

    func setPaused(_ split: Int, _ isPaused: Bool) throws(ConnectorError) { try self.reader.setPaused(split, isPaused) }
    func poll(into block: MessageBlock) throws(ConnectorError) { try self.reader.poll(into: block) }
    func checkpointName(of split: Int, at position: Int64) -> String {
        self.reader.checkpointName(of: split, at: position)
    }
    func place(of split: Int) -> SplitPlace { self.reader.place(of: split) }
    func endPosition(of split: Int) -> Int64? { self.reader.endPosition(of: split) }
    func advance(of split: Int) -> SplitAdvance { self.reader.advance(of: split) }
    func isRetired(_ split: Int) -> Bool { self.reader.isRetired(split) }
    func remove(_ splits: [Int]) { self.reader.remove(splits) }
    func publish(_ positions: [StreamSplit]) {}
    func close() { self.reader.close() }
}
