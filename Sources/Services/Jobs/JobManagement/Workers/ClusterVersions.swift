internal import ClusterService
internal import JobsCore
internal import Locks

/// A node's knowledge of whether its cluster has nodes of an earlier release.
///
/// Isolation: any thread.
final class ClusterVersions: Sendable {
    /// The version of the jobs service that the leader has confirmed, and the result of the last check.
    private let state = Mutex<(confirmed: Int?, version: Int)>((nil, 0))

    var isMixed: Bool { self.state.withLock { $0.version < JobCatalog.sharesVersion } }
    var hasSections: Bool { self.state.withLock { $0.version >= JobCatalog.sectionsVersion } }

    var hasHistory: Bool { self.state.withLock { $0.version >= JobCatalog.historyVersion } }

    /// Determines whether the cluster is mixed, and calls `finish` unless no leader replies.
    func check(on node: isolated ClusterNode, _ finish: @escaping @Sendable (_ isMixed: Bool) -> Void) {
        let confirmed = self.state.withLock { $0.confirmed }
        let version = max(node.version(of: .jobs), confirmed ?? 0)
        guard version < JobCatalog.historyVersion, confirmed == nil else {
            self.state.withLock { $0.version = version }
            return finish(self.isMixed)
        }
        // A restarted node assumes the oldest release until it has replayed the directory.
        Task {
            guard let version = try? await node.confirmedVersion(of: .jobs) else { return }
            self.state.withLock { $0.confirmed = version }
            self.check(on: node, finish)
        }
    }
}
