internal import ClusterCore
internal import ClusterService
internal import Platform
internal import RaftKV

/// The Raft groups of a program without a cluster, stored in a directory.
///
/// They run on a node that is the only voter and opens no port.
final class StoredGroups: GroupAccess {
    private let node: ClusterNode

    /// Opens or creates the directory, and passes any warnings to `warn`.
    init(directory: String, warn: @escaping @Sendable (String) -> Void) throws(ClusterError) {
        self.node = ClusterNode(configuration: .alone(in: directory), services: [.raftKV], log: warn)
        do throws(ClusterError) {
            try self.wait { node async throws(ClusterError) in try await node.start(httpAddress: "") }
        } catch {
            self.close()
            throw error
        }
    }

    func close() {
        // Stopping a node cannot fail.
        try? self.wait { node in
            await node.stop()
            await node.shutDown()
        }
    }

    func status() -> NodeStatus { .ofOne }

    /// Creates a group.
    ///
    /// The timeouts are ignored, because a single voter needs no failure detection.
    func makeGroup(_ name: String, times: GroupTimes?) throws(ClusterError) {
        try self.wait { node async throws(ClusterError) in try await node.makeGroup(name, of: .raftKV) }
    }

    func item(of key: [UInt8], in group: String, isStale: Bool) throws(ClusterError) -> KeyValueStore.Item? {
        let query = KeyValueQuery.value(of: key).encoded
        return KeyValueStore.item(from: try self.node.callAndWait(.query(query), group: group))
    }

    func change(_ command: KeyValueCommand, in group: String) throws(ClusterError) -> KeyValueOutcome {
        KeyValueOutcome(try self.node.callAndWait(.command(command.encoded), group: group)) ?? .unreadable
    }

    func entries(of group: String, after key: [UInt8]?) throws(ClusterError) -> KeyValuePage {
        let reply = try self.node.callAndWait(.query(KeyValueQuery.items(after: key).encoded), group: group)
        guard let page = KeyValuePage(reply) else { throw .node("cannot read the entries of the group '\(group)'") }
        return page
    }

    /// Blocks the program's thread until an asynchronous call to the node has returned.
    private func wait(
        for body: @escaping @Sendable (ClusterNode) async throws(ClusterError) -> Void
    ) throws(ClusterError) {
        try AwaitedValue { [node] () async -> Result<Void, ClusterError> in
            do throws(ClusterError) { return .success(try await body(node)) } catch { return .failure(error) }
        }.take().get()
    }
}
