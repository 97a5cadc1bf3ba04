/// The costs of the membership protocols in a ``ScaleCluster`` of one size.
struct ScaleMeasurement {
    /// The results by name, in the order in which they are printed.
    private var results: [(name: String, value: Int)] = []

    /// The time in which gossip about the joins ends, in milliseconds.
    private static let settlingMilliseconds: Int64 = 60_000

    /// The duration of the idle measurement, which is one interval between full state exchanges.
    private static let idleSeconds = 30

    /// Grows a cluster to `count` nodes, lets it idle, and freezes its newest node.
    ///
    /// Returns nil if a node does not join, a healthy node is declared down, or the failure is not detected.
    init?(count: Int, seed: UInt64) {
        var cluster = ScaleCluster(seed: seed)
        while cluster.count < count - 1 {
            cluster.addNode()
            cluster.run(for: 200)
        }
        cluster.run(for: Self.settlingMilliseconds)

        cluster.resetTraffic()
        var start = cluster.now
        cluster.addNode()
        guard cluster.run(until: \.hasNewestJoined) else { return nil }
        self.results = [
            ("nodes", count), ("replicas", cluster.replicaCount), ("joinMilliseconds", Int(cluster.now - start)),
            ("joinMessages", cluster.traffic.reduce(0) { $0 + $1.messages }),
            ("joinRecords", cluster.traffic.reduce(0) { $0 + $1.records }),
        ]

        cluster.run(for: Self.settlingMilliseconds)
        cluster.resetTraffic()
        cluster.run(for: Int64(1_000 * Self.idleSeconds))
        guard cluster.downCount == 0 else { return nil }
        let traffic = cluster.traffic
        let median = { (values: [Int]) in (values.sorted()[count / 2] + Self.idleSeconds / 2) / Self.idleSeconds }
        self.results += [
            ("leaderMessagesPerSecond", traffic[0].messages / Self.idleSeconds),
            ("medianMessagesPerSecond", median(traffic.map(\.messages))),
            ("medianRecordsPerSecond", median(traffic.map(\.records))),
        ]

        start = cluster.now
        cluster.freezeNewest()
        guard cluster.run(until: { $0.downCount > 0 }) else { return nil }
        self.results.append(("downMilliseconds", Int(cluster.now - start)))
        guard cluster.run(until: \.isNewestLost), cluster.downCount == 1 else { return nil }
        self.results.append(("knownToAllMilliseconds", Int(cluster.now - start)))
    }

    var json: String { "{" + self.results.map { "\"\($0.name)\": \($0.value)" }.joined(separator: ", ") + "}" }
}
