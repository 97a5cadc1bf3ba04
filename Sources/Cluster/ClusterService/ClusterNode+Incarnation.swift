import ClusterCore
import CoreTypes
import RaftCore

/// The confirmation of this node's status after a restart.
///
/// A restarted node first replays its old log, in which it is still up. If it resumed that incarnation, it would accept
/// messages for actors and discard them on learning that it had been declared down.
extension ClusterNode {
    enum StatusCheck {
        case due
        case running
        /// The local directory is current once it has the status change at this index.
        case done(since: UInt64)
    }

    /// The incarnation of this node, or nil if it is not known to be up.
    var incarnation: UInt64? {
        guard case .done(let since) = self.statusCheck, let node = self.directory.nodes[self.id.node] else {
            return nil
        }
        return node.status == .up && node.since.rawValue >= since ? node.since.rawValue : nil
    }

    /// Asks the leader when the status of this node last changed, unless that is already known.
    func checkStatus() {
        guard case .due = self.statusCheck, self.directory.nodes[self.id.node] != nil else { return }
        self.statusCheck = .running
        self.call(.query(ClusterDirectory.statusQuery(self.id.node)), group: Self.metadataGroup) { result in
            self.assumeIsolated { node in
                guard case .success(let reply) = result else { return node.statusCheck = .due }
                node.statusCheck = .done(since: UInt64(String(decoding: reply, as: UTF8.self)) ?? 0)
                for host in node.sortedHosts { node.notifyService(of: host) }
            }
        }
    }
}
