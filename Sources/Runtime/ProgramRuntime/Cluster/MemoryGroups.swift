internal import ClusterCore
internal import ClusterService
internal import CoreTypes
internal import Locks
internal import RaftKV

/// The in-memory Raft groups of a program that has neither a cluster nor a state directory.
///
/// With a single voter, every command commits immediately, so commands are applied directly to the state machines
/// without a log.
final class MemoryGroups: GroupAccess {
    private struct State {
        var groups: [String: KeyValueStore] = [:]
        var index = LogIndex.zero
    }

    private let state = Mutex(State())

    func status() -> NodeStatus { .ofOne }

    func makeGroup(_ name: String, times: GroupTimes?) throws(ClusterError) {
        try self.state.withLock { state throws(ClusterError) in
            guard state.groups[name] == nil else { return }
            guard state.groups.count < ClusterDirectory.groupsLimit else {
                throw .refused("cannot create the group '\(name)': the limit is \(ClusterDirectory.groupsLimit) groups")
            }
            state.groups[name] = KeyValueStore()
        }
    }

    func item(of key: [UInt8], in group: String, isStale: Bool) -> KeyValueStore.Item? {
        self.state.withLock { $0.groups[group]?[key] }
    }

    func change(_ command: KeyValueCommand, in group: String) -> KeyValueOutcome {
        self.state.withLock { state in
            let index = state.index.next()
            state.index = index
            let result = try? state.groups[group]?.apply(command.encoded, at: index)
            return result.flatMap { KeyValueOutcome($0) } ?? .unreadable
        }
    }

    func entries(of group: String, after key: [UInt8]?) throws(ClusterError) -> KeyValuePage {
        let reply = self.state.withLock { $0.groups[group]?.reply(KeyValueQuery.items(after: key).encoded) }
        guard let page = reply.flatMap({ KeyValuePage($0) }) else { throw .noSuchGroup(group) }
        return page
    }
}
