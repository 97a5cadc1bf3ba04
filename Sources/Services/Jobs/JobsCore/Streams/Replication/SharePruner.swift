import CoreTypes

/// The decision which nodes are told to remove the obsolete files of workers after a commit.
///
/// Nodes keep the checkpoint before the newest one, so that a savepoint or a backup can finish reading it.
struct SharePruner: Sendable {
    private struct Place: Hashable {
        let stream: String
        let node: ReplicaID
    }

    /// The streams that have had shares in this run.
    private var streams: Set<String> = []

    /// The places that are known to have no files, and need no command until they get some.
    private var empty: Set<Place> = []

    /// The commands without a reply, of which each place has at most one, and whether it is about to get files.
    private var open: [UInt64: (place: Place, isUsed: Bool)] = [:]

    /// Makes the next commit visit all nodes, because a lost worker may have left files on any of them.
    mutating func forgetEmptyNodes() { self.empty = [] }

    mutating func noteReply(to command: UInt64, isEmpty: Bool) {
        guard let (place, isUsed) = self.open.removeValue(forKey: command), isEmpty, !isUsed else { return }
        self.empty.insert(place)
    }

    mutating func prune(
        _ previous: StreamCheckpoint,
        before newest: StreamCheckpoint,
        on nodes: [ReplicaID],
        lastNumber: inout UInt64
    ) -> [ShareCommand] {
        if !previous.shares.isEmpty || !newest.shares.isEmpty { self.streams.insert(newest.stream) }
        guard self.streams.contains(newest.stream) else { return [] }
        if previous.shares.map(\.writer) != newest.shares.map(\.writer) { self.forgetEmptyNodes() }
        // A copy that has failed may have left files on a node that holds nothing.
        if newest.holderSets.contains(where: { $0.count < newest.holders.count }) { self.forgetEmptyNodes() }
        let used = Set(newest.shares.flatMap { $0.holders + [$0.writer] })
        let busy = Set(self.open.values.map(\.place))
        var commands: [ShareCommand] = []
        for node in nodes {
            let place = Place(stream: newest.stream, node: node)
            if used.contains(node) { self.empty.remove(place) }
            guard !self.empty.contains(place), !busy.contains(place) else { continue }
            lastNumber += 1
            self.open[lastNumber] = (place, used.contains(node))
            let kept = previous.shares.filter { $0.holders.contains(node) }.map(\.digest)
            commands.append(
                ShareCommand(
                    number: lastNumber,
                    node: node,
                    stream: newest.stream,
                    checkpoint: previous.number,
                    action: .prune(keeping: kept)
                )
            )
        }
        return commands
    }
}
