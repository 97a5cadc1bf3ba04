internal import ClusterCore
internal import ClusterService
internal import FluentSyntax

/// What a program has defined and asked for of its cluster.
struct ClusterForms {
    /// What `define-raft-node` makes: a replicated map, and functions of the program around it.
    struct RaftNode {
        let name: String
        let times: GroupTimes?

        /// The number of its options, which the machine keeps; nil where it has none.
        let options: Int?
        let savesState: Bool
        let restoresState: Bool
        let range: SourceRange
        var isMade = false
    }

    /// A function that is called with a node that has come, or one that has gone.
    struct Hook {
        let function: Int
        let hearsOfArrivals: Bool
        let range: SourceRange
    }

    /// Something that functions of the program are to be called for, between its forms.
    enum Event {
        case defined(node: Int)
        case changed(node: Int)
        case moved(Hook, NodeStatus.Node)
    }

    var raftNodes: [RaftNode] = []

    /// The Raft node whose function is being called: files have its name.
    var running: Int?
    private(set) var hooks: [Hook] = []

    /// Hooks of a cluster of one, which take effect if the program joins a cluster later.
    var deferredHooks: [Hook] = []
    private var events: [Event] = []

    /// The nodes that were up at the last look; nil before the first.
    private var present: [UInt32: NodeStatus.Node]?

    mutating func add(_ hook: Hook) { self.hooks.append(hook) }

    mutating func add(_ event: Event) {
        // One call with the newest state stands for several changes.
        if case .changed(let node) = event {
            for case .changed(node) in self.events { return }
        }
        self.events.append(event)
    }

    /// Whether a Raft node is still to get the state with which it begins.
    func isWaiting(_ index: Int) -> Bool {
        guard self.raftNodes[index].restoresState else { return false }
        return self.events.contains { if case .defined(index) = $0 { true } else { false } }
    }

    mutating func takeEvent() -> Event? { self.events.isEmpty ? nil : self.events.removeFirst() }

    /// Notes who is up now, and who has come and gone since the last look.
    mutating func note(_ nodes: [NodeStatus.Node]) {
        let now = Dictionary(nodes.filter(\.isUp).map { ($0.id, $0) }) { $1 }
        defer { self.present = now }
        guard let before = self.present else { return }
        for (isArrival, moved) in [
            (true, now.values.filter { before[$0.id] == nil }), (false, before.values.filter { now[$0.id] == nil }),
        ] {
            for node in moved.sorted(by: { $0.id < $1.id }) {
                for hook in self.hooks where hook.hearsOfArrivals == isArrival {
                    self.events.append(.moved(hook, node))
                }
            }
        }
    }
}

extension NodeStatus.Node {
    var isUp: Bool { self.status == "up" }
}
