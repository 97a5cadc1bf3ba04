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

    /// The time for which the reads that began before the loss of a peer could still be repeated.
    private static let lossPeriod: Duration = .seconds(30)

    /// Counts the peers that have just gone down as silent, and forgets those that have returned.
    static func noteChange(from old: [ReplicaID], to new: [ReplicaID], of node: ClusterNode) {
        let (now, key) = (SystemMonotonicClock().now, node.configuration.directory)
        self.process.value.periods.withLock { periods in
            periods[key] = periods[key]?.filter { $1.upperBound > now && (old.contains($0) || !new.contains($0)) }
            for peer in old where !new.contains(peer) { periods[key, default: [:]][peer] = now..<now + self.lossPeriod }
        }
    }

    static func error(for peer: ReplicaID, of node: ClusterNode) -> ClusterError? {
        let period = self.process.value.periods.withLock { $0[node.configuration.directory]?[peer] }
        return period?.contains(SystemMonotonicClock().now) == true ? .node("node \(peer) is not responding") : nil
    }
}
