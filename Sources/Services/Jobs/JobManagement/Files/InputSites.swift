internal import CoreTypes
internal import Synchronization

/// The sets of nodes ("sites") that hold a program's input files.
///
/// They are recorded in the log in case the job's manager fails together with a node that holds some of the files.
/// Otherwise the next run would silently read fewer files.
final class InputSites: Sendable {
    private struct State {
        var found: Set<Set<ReplicaID>> = []
        var missing: [ReplicaID]?
    }

    /// The node sets that held the previous run's input files.
    ///
    /// At least one node in each set must be up before this run lists its input.
    private let known: [[ReplicaID]]
    private let state = Mutex(State())

    /// The maximum number of node sets to record.
    ///
    /// The limit is exceeded only if files are being added and removed.
    private static let sitesLimit = 64

    init(known: [[ReplicaID]]) {
        self.known = known
    }

    /// The node sets to record in the log.
    ///
    /// They include the previous run's sets, because later jobs of the program may read from those nodes.
    var all: [[ReplicaID]] {
        let found = self.state.withLock { $0.found }.union(self.known.map { Set($0) }).map { $0.sorted() }
        return found.sorted { $0.lexicographicallyPrecedes($1) }
    }

    func add(_ sites: [Set<ReplicaID>]) {
        self.state.withLock { state in
            for site in sites where state.found.count < Self.sitesLimit { state.found.insert(site) }
        }
    }

    /// Returns whether at least one node is up in each node set that held the previous run's input.
    ///
    /// A replacement node qualifies, regardless of where its files came from.
    func isComplete(among nodes: [ReplicaID]) -> Bool {
        let up = Set(nodes.map(\.node))
        let missing = self.known.first { site in !site.contains { up.contains($0.node) } }
        self.state.withLock { $0.missing = missing }
        return missing == nil
    }

    /// A human-readable description of the nodes that the run is waiting for, if any.
    var want: String? {
        self.state.withLock { $0.missing }.map { nodes in
            "is waiting for \(nodes.count == 1 ? "node" : "one of nodes") \(nodes.list): some of its input is stored only "
                + "there"
        }
    }
}
