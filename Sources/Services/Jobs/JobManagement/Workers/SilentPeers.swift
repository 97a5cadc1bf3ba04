internal import ClusterService
internal import CoreTypes
internal import Environment
internal import Locks
internal import Platform
internal import SimulationSwitch

/// The peers that have missed a node's latest probes, so that reads of their files fail without a timeout.
///
/// A read would otherwise delay the other copies of a checkpoint, and the restart of its stream.
///
/// Isolation: any thread.
final class SilentPeers: Sendable {
    private static let process = ProcessLocal { SilentPeers() }

    /// The period in which each peer counts as silent, by the directory of the node that has probed it.
    private let periods = Mutex<[String: [ReplicaID: Range<Duration>]]>([:])

    /// Records a probe that has failed after `timeout`, or one that has succeeded.
    static func note(_ peer: ReplicaID, of node: ClusterNode, isSilent: Bool, timeout: Duration) {
        let (now, key) = (SystemMonotonicClock().now, node.configuration.directory)
        self.process.value.periods.withLock { periods in
            let start =
                periods[key]?[peer].flatMap { $0.upperBound > now ? $0.lowerBound : nil } ?? now + timeout * 3 / 2
            periods[key, default: [:]][peer] = isSilent ? start..<max(start, now + timeout * 2) : nil
        }
    }

    /// Forgets the peers that are down, so that they can be read as soon as they return.
    static func keep(_ peers: [ReplicaID], of node: ClusterNode) {
        let key = node.configuration.directory
        self.process.value.periods.withLock { $0[key] = $0[key]?.filter { peers.contains($0.key) } }
    }

    static func error(for peer: ReplicaID, of node: ClusterNode) -> ClusterError? {
        let period = self.process.value.periods.withLock { $0[node.configuration.directory]?[peer] }
        return period?.contains(SystemMonotonicClock().now) == true ? .node("node \(peer) is not responding") : nil
    }
}
