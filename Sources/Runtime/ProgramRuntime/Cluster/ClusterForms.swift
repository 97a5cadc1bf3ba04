internal import ClusterCore
internal import ClusterService
internal import FluentSyntax

/// The Raft nodes and membership hooks that a program has defined, and their pending events.
struct ClusterForms {
    /// The result of `define-raft-node`: a replicated map and the program's functions that save and restore it.
    struct RaftNode {
        let name: String
        let times: GroupTimes?

        /// The index under which the virtual machine stores the node's options, or nil if it has none.
        let options: Int?
        let savesState: Bool
        let restoresState: Bool
        let range: SourceRange
        var isMade = false
    }

    /// A program's callback that runs when a node joins or leaves the cluster.
    struct Hook {
        let function: Int
        let isForJoins: Bool
        let range: SourceRange
    }

    /// An event whose handler is called between the program's top-level forms.
    enum Event {
        case defined(node: Int)
        case changed(node: Int)
        case moved(Hook, NodeStatus.Node)
    }

    var raftNodes: [RaftNode] = []

    /// The index of the Raft node whose `:persist` or `:restore` function is running.
    ///
    /// That node's name is the default file name.
    var running: Int?
    private(set) var hooks: [Hook] = []

    /// The hooks registered while the program has no cluster.
    ///
    /// They take effect if it joins one later.
    var deferredHooks: [Hook] = []
    private var events: [Event] = []

    /// The nodes that were up at the last poll, or nil before the first poll.
    private var present: [UInt32: NodeStatus.Node]?

    mutating func add(_ hook: Hook) { self.hooks.append(hook) }

    mutating func add(_ event: Event) {
        // Coalesce changes, because one call with the newest state covers them all.
        if case .changed(let node) = event {
            for case .changed(node) in self.events { return }
        }
        self.events.append(event)
    }

    /// Returns whether a Raft node is still waiting for its initial state to be restored.
    func isWaiting(_ index: Int) -> Bool {
        guard self.raftNodes[index].restoresState else { return false }
        return self.events.contains { if case .defined(index) = $0 { true } else { false } }
    }

    mutating func takeEvent() -> Event? { self.events.isEmpty ? nil : self.events.removeFirst() }

    /// Records which nodes are up, and adds events for those that joined or left since the last poll.
    mutating func note(_ nodes: [NodeStatus.Node]) {
        let now = Dictionary(nodes.filter(\.isUp).map { ($0.id, $0) }) { $1 }
        defer { self.present = now }
        guard let before = self.present else { return }
        for (isArrival, moved) in [
            (true, now.values.filter { before[$0.id] == nil }), (false, before.values.filter { now[$0.id] == nil }),
        ] {
            for node in moved.sorted(by: { $0.id < $1.id }) {
                for hook in self.hooks where hook.isForJoins == isArrival {
                    self.events.append(.moved(hook, node))
                }
            }
        }
    }
}

extension NodeStatus.Node {
    var isUp: Bool { self.status == "up" }
}
