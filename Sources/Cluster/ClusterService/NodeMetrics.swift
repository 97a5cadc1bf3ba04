import CoreTypes
import RaftCore

/// The metrics of a node in the Prometheus text format.
package struct NodeMetrics: Sendable {
    private var lines: [String] = []

    package init() {}

    package var text: String { self.lines.joined(separator: "\n") + "\n" }

    /// Adds a metric with one sample per label set.
    ///
    /// Labels have the form `name="value"`. Nothing is added if there are no samples.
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
            "The current term of this node's replica.",
            .gauge,
            replicas.map { ($0.labels, $0.replica.term.rawValue) }
        )
        metrics.add(
            "raft_is_leader",
            "Whether this node's replica is the leader.",
            .gauge,
            replicas.map { ($0.labels, $0.replica.role == .leader ? 1 : 0) }
        )
        let committed = replicas.map { ($0.labels, $0.replica.commitIndex.rawValue) }
        let applied = replicas.map { ($0.labels, $0.replica.appliedIndex.rawValue) }
        metrics.add("raft_committed_entries_total", "The number of committed log entries.", .counter, committed)
        metrics.add("raft_applied_entries_total", "The number of applied log entries.", .counter, applied)
        metrics.add(
            "raft_commit_index",
            "An alias of raft_committed_entries_total (its former name).",
            .counter,
            committed
        )
        metrics.add(
            "raft_applied_index",
            "An alias of raft_applied_entries_total (its former name).",
            .counter,
            applied
        )
        metrics.add(
            "raft_log_write_seconds",
            "The time taken to write log entries to disk, including fsync.",
            self.sortedHosts.map { ("group=\"\($0.group)\"", $0.writeTimes) }
        )
        metrics.add(
            "tick_delay_seconds",
            "The delay of the node's timer ticks, which also delays heartbeats.",
            self.ticker.map { [("", $0.delays)] } ?? []
        )
        metrics.add(
            "gossip_unreachable_nodes",
            "The number of unreachable nodes.",
            .gauge,
            [("", UInt64(self.unreachable.count))]
        )
        self.countGossip(into: &metrics)
        metrics.add(
            "calls_waiting",
            "The number of requests that are waiting for a reply.",
            .gauge,
            [("", UInt64(self.calls.count))]
        )
        self.countTransport(into: &metrics)
        for service in self.services { service.count(into: &metrics) }
        return metrics
    }

    private func countTransport(into metrics: inout NodeMetrics) {
        let links = Dictionary(grouping: [self.links, self.bulkLinks].flatMap(\.values), by: \.peer.node)
            .sorted { $0.key < $1.key }
        func totals(_ count: (PeerLink) -> Int) -> [(labels: String, value: Int)] {
            links.map { ("node=\"\($0.key)\"", $0.value.map(count).reduce(0, +)) }
        }
        metrics.add(
            "transport_sent_messages_total",
            "The number of messages sent to another node.",
            .counter,
            totals(\.sentCount)
        )
        metrics.add(
            "transport_sent_bytes_total",
            "The size of the messages sent to another node, excluding the overhead of TLS and TCP.",
            .counter,
            totals(\.sentBytes)
        )
        metrics.add(
            "transport_dropped_messages_total",
            "The number of messages dropped because no connection could accept them.",
            .counter,
            self.links.values.sorted { $0.peer < $1.peer }.map { ("node=\"\($0.peer.node)\"", UInt64($0.droppedCount)) }
        )
        metrics.add(
            "transport_misbehaving_connections_total",
            "The number of connections closed because the peer sent invalid data.",
            .counter,
            [("", UInt64(self.misbehavedCount))]
        )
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
