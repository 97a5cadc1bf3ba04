import CoreTypes
import RaftCore

/// The metrics of a node in the Prometheus text format.
package struct NodeMetrics: Sendable {
    private var lines: [String] = []

    package init() {}

    package var text: String { self.lines.joined(separator: "\n") + "\n" }

    /// Adds a metric with one sample per label set, written as `name="value"`.
    ///
    /// Adds nothing if there are no samples.
    package mutating func add<Value: CustomStringConvertible>(
        _ name: String,
        _ help: String,
        _ kind: Kind,
        _ values: [(labels: String, value: Value)]
    ) {
        guard !values.isEmpty else { return }
        self.announce(name, help, kind.rawValue)
        for (labels, value) in values {
            self.lines.append("weir_\(name)\(labels.isEmpty ? "" : "{\(labels)}") \(value)")
        }
    }

    /// Adds a duration histogram for each label set.
    package mutating func add(
        _ name: String,
        _ help: String,
        _ histograms: [(labels: String, value: DurationHistogram)]
    ) {
        guard !histograms.isEmpty else { return }
        self.announce(name, help, "histogram")
        for (labels, histogram) in histograms {
            let prefix = labels.isEmpty ? "" : "\(labels),"
            for (bound, count) in histogram.cumulative {
                self.lines.append("weir_\(name)_bucket{\(prefix)le=\"\(bound)\"} \(count)")
            }
            let suffix = labels.isEmpty ? "" : "{\(labels)}"
            self.lines.append("weir_\(name)_sum\(suffix) \(histogram.sum / .seconds(1))")
            self.lines.append("weir_\(name)_count\(suffix) \(histogram.count)")
        }
    }

    private mutating func announce(_ name: String, _ help: String, _ type: String) {
        self.lines += ["# HELP weir_\(name) \(help)", "# TYPE weir_\(name) \(type)"]
    }

    package enum Kind: String, Sendable {
        case gauge
        case counter
    }
}

extension ClusterNode {
    package var metrics: NodeMetrics {
        var metrics = NodeMetrics()
        let replicas = self.sortedHosts.compactMap { host in
            host.replica.map { (labels: "group=\"\(host.group)\"", replica: $0) }
        }
        metrics.add(
            "raft_term",
            "The term of the replica here.",
            .gauge,
            replicas.map { ($0.labels, $0.replica.term.rawValue) }
        )
        metrics.add(
            "raft_is_leader",
            "Whether the replica here leads.",
            .gauge,
            replicas.map { ($0.labels, $0.replica.role == .leader ? 1 : 0) }
        )
        let committed = replicas.map { ($0.labels, $0.replica.commitIndex.rawValue) }
        let applied = replicas.map { ($0.labels, $0.replica.appliedIndex.rawValue) }
        metrics.add("raft_committed_entries_total", "Entries of the log that are committed.", .counter, committed)
        metrics.add("raft_applied_entries_total", "Entries of the log that are applied.", .counter, applied)
        metrics.add("raft_commit_index", "As raft_committed_entries_total: its older name.", .counter, committed)
        metrics.add("raft_applied_index", "As raft_applied_entries_total: its older name.", .counter, applied)
        metrics.add(
            "raft_log_write_seconds",
            "From when the log is given entries until the disk has them, fsync included.",
            self.sortedHosts.map { ("group=\"\($0.group)\"", $0.writeTimes) }
        )
        metrics.add(
            "tick_delay_seconds",
            "How much later than planned the node got to its ticks, and so to heartbeats.",
            self.ticker.map { [("", $0.delays)] } ?? []
        )
        metrics.add(
            "gossip_unreachable_nodes",
            "Nodes that don't answer.",
            .gauge,
            [("", UInt64(self.unreachable.count))]
        )
        self.countGossip(into: &metrics)
        metrics.add("calls_waiting", "Requests that aren't answered yet.", .gauge, [("", UInt64(self.calls.count))])
        metrics.add(
            "transport_dropped_messages_total",
            "Messages that no connection took.",
            .counter,
            self.links.values.sorted { $0.peer < $1.peer }.map { ("node=\"\($0.peer.node)\"", UInt64($0.droppedCount)) }
        )
        metrics.add(
            "transport_misbehaving_connections_total",
            "Connections closed for what came on them.",
            .counter,
            [("", UInt64(self.misbehavedCount))]
        )
        for service in self.services { service.count(into: &metrics) }
        return metrics
    }
}

extension NodeMetrics {
    /// Formats the labels of one sample.
    package static func labels(_ pairs: [(name: String, value: String)]) -> String {
        pairs.map { "\($0.name)=\"\(self.escaped($0.value))\"" }.joined(separator: ",")
    }

    private static func escaped(_ text: String) -> String {
        text.reduce(into: "") { result, character in
            if character == "\\" || character == "\"" { result.append("\\") }
            result.append(character.isNewline ? " " : character)
        }
    }
}
