import APIClient
import ClusterService
import CoreTypes
import Foundation
import JobsCore
import ModelConnectors
import SimulatedKernel

/// Two layers of materialized views over a topic or a database, which clients read all the time.
final class Views: Pipeline {
    private let life: Life
    private let world: World
    private let cluster: Cluster
    private var version = 0

    /// The newest burst that each SQL process has shown for each view and key.
    private var seenBursts: [String: Int] = [:]

    private static let names = ["bottom", "top"]

    /// A query that has each key once if both views have the same version.
    private static let bothViews = "SELECT k, n, s FROM bottom UNION SELECT k, n, s FROM top"
    private static let topic = "(id BIGINT, k TEXT) WITH (connector = 'model-topic', topic = 'in', format = 'json')"

    init(_ life: Life) {
        self.life = life
        self.world = life.world
        self.cluster = Cluster(life.hosts)
    }

    /// Returns the definition of a view; all of its versions have the same rows.
    private func definition(of name: String, over table: String = "i") -> String {
        let plan = self.world.plan
        let union = Feed.tables.map { "SELECT 'all' AS k, v AS id FROM \($0)" }.joined(separator: " UNION ALL ")
        let input = plan.source == .topic ? table : "(\(union))"
        let query =
            name == "bottom"
            ? "SELECT k, count(*) AS n, sum(id) AS s FROM \(input) WHERE id > \(-1 - self.version) GROUP BY k"
            : "SELECT k, max(n) AS n, sum(s) AS s FROM bottom WHERE n > \(-1 - self.version) GROUP BY k"
        let freshness = plan.intervalMilliseconds.map { ", freshness = '\($0) ms'" } ?? ""
        let parallelism = name == "bottom" ? plan.workerCount : 1
        return
            "CREATE OR REPLACE MATERIALIZED VIEW \(name) WITH (parallelism = \(parallelism)\(freshness)) AS \(query);"
    }

    func deploy() {
        self.cluster.start()
        self.world.database.change { $0.password = "sesame" }
        let tables = Feed.tables.map {
            "CREATE TABLE \($0) WITH (connector = 'model-changes', table_name = '\($0)', password = SECRET pw)"
        }
        let sources =
            self.world.plan.source == .topic
            ? ["CREATE TABLE i \(Self.topic)"] : ["CREATE SECRET pw AS 'sesame'"] + tables
        for statement in sources + Self.names.map({ self.definition(of: $0) }) { self.require(statement) }
    }

    private func require(_ statement: String) {
        if let error = self.cluster.execute(statement) {
            self.world.violate("a valid statement succeeds", "\(statement): \(error)")
        }
    }

    func perform(_ kind: EventKind, _ random: inout SplitMix64) {
        let name = random.pick(Self.names)
        let seconds = random.pick([Int64(1), 10, 10])
        switch kind {
        case .replace:
            self.version += 1
            self.cluster.execute(
                random.pick([[name], Self.names]).map { self.definition(of: $0) }.joined(),
                seconds: seconds
            )
        case .rescale:
            self.cluster.execute(
                "ALTER MATERIALIZED VIEW \(name) SET (parallelism = \(random.next(in: 1..<5)))",
                seconds: seconds
            )
        case .rebuild: self.cluster.execute("ALTER MATERIALIZED VIEW \(name) REBUILD", seconds: seconds)
        case .addView:
            let create = "CREATE OR REPLACE MATERIALIZED VIEW extra AS "
            var statements: [String] = [self.definition(of: "extra"), create + Self.bothViews]
            // This view has the same rows, but makes the capture copy one of its tables again.
            if self.world.plan.source == .database {
                statements.append(create + "FROM bottom WHERE k <> coalesce((SELECT max(v + w)::TEXT FROM a), '')")
            }
            self.cluster.execute(random.pick(statements), seconds: seconds)
            _ = self.read("extra")
            self.cluster.execute("DROP MATERIALIZED VIEW IF EXISTS extra", seconds: seconds)
        case .refresh:
            let (burst, node) = (self.life.feed.burst, self.cluster.address)
            guard self.cluster.execute("REFRESH MATERIALIZED VIEW \(name)", on: node, seconds: seconds) == nil,
                let answer = self.read(name, on: node), let rows = answer.rows,
                let missing = self.life.feed.expectation.missingRows(in: rows, upTo: burst)
            else { return }
            self.world.violate("a read after REFRESH has all earlier input", missing)
        case .exchangeColumns: self.life.feed.exchangeColumns()
        case .rebuildExpired:
            self.world.broker.change { $0.expire("in", partition: 0, before: 1) }
            self.require("CREATE TABLE other \(Self.topic)")
            self.version += 1
            // The statement must be refused, or else the following reads lack the expired record.
            self.cluster.execute(self.definition(of: "bottom", over: random.pick(["i", "other"])))
        default: preconditionFailure("\(kind) does not apply to views")
        }
    }

    private func read(_ name: String, on node: NodeAddress? = nil) -> Cluster.Answer? {
        let answer = self.cluster.query("SELECT * FROM \(name)", on: node)
        guard let rows = answer?.rows, !self.life.hasEnded else { return answer }
        let hasEachKeyOnce = !rows.isEmpty && Set(rows.map(\.key)).count == rows.count
        if let wrong = self.life.feed.expectation.wrongRow(in: rows) ?? (hasEachKeyOnce ? nil : rows.json) {
            self.world.violate(
                "every read of a view shows whole transactions",
                "\(name): \(wrong); \(answer?.notices ?? [])"
            )
        }
        return answer
    }

    private func readBothViews() {
        guard let answer = self.cluster.query(Self.bothViews), let rows = answer.rows, !self.life.hasEnded,
            Set(rows.map(\.key)).count != rows.count
        else { return }
        self.world.violate("a query of related views sees one version", rows.json)
    }

    func observe() {
        if self.world.kernel.scheduler.random.next(in: 0..<4) == 0 { return self.readBothViews() }
        let (name, node) = (self.world.kernel.scheduler.random.pick(Self.names), self.cluster.address)
        let server = { self.life.hosts.processes("sql-process").last { $0.machine.host == node.host }?.id }
        let before = server()
        guard let rows = self.read(name, on: node)?.rows, let before, before == server(), !self.life.hasEnded else {
            return
        }
        for row in rows {
            let burst = self.life.feed.expectation.bursts[row] ?? 0
            guard let earlier = self.seenBursts.updateValue(burst, forKey: "\(before) \(name) \(row.key ?? "")"),
                earlier > burst
            else { continue }
            self.world.violate(
                "reads on one node never go backwards",
                "\(name) on \(node) went from burst \(earlier) to \(burst)"
            )
        }
    }

    func missingOutput(upTo burst: Int) -> String? {
        for name in Self.names.reversed() {
            var answer = self.read(name)
            // A node that has lost the leader advises its clients to connect to another one.
            for machine in self.life.hosts.machines where answer?.rows == nil {
                answer = self.read(name, on: NodeAddress(host: machine.host, port: Cluster.httpPort))
            }
            guard let missing = self.life.feed.expectation.missingRows(in: answer?.rows ?? [], upTo: burst) else {
                continue
            }
            return "\(name): \(missing); \(answer?.detail ?? "") \(answer?.notices ?? [])"
        }
        return nil
    }

    /// Returns the state and the error of each view that meets a condition.
    private func states(where condition: String) -> [String]? {
        let text = "concat_ws(' ', name, state, health, error) AS k"
        return self.cluster.query("SELECT \(text) FROM weir.views WHERE \(condition)")?.rows?.compactMap(\.key)
    }

    func leftover() -> String? {
        guard let states = self.states(where: "name <> 'extra' AND state <> 'running'"),
            let jobs = self.cluster.jobs
        else {
            return "no node responds"
        }
        if let problem = states.first ?? self.read("top")?.notices?.first { return problem }
        let slots = self.world.database.current.slots
        if slots.count > 1 { return "the database has the slots \(slots.keys)" }
        return jobs.lazy.filter { !$0.hasEnded }.compactMap { $0.health?.leftover() }.first
    }

    func wrongStatus(_ kinds: [HealthWarning.Kind], cause: String) -> String? {
        for name in Self.names {
            let state = self.states(where: "name = '\(name)'")?.first ?? ""
            guard state.contains(cause), !state.contains(" healthy") else { return "weir.views has: \(state)" }
            let answer = self.read(name)
            let said = (answer?.notices ?? []).joined() + (answer?.detail ?? "")
            guard said.contains(cause) else { return "a read of \(name) says: \(said)" }
        }
        return nil
    }

    func remove() {
        self.life.hasEnded = true
        self.require(
            self.world.plan.source == .topic ? "DROP MATERIALIZED VIEW bottom CASCADE" : "DROP SECRET pw CASCADE"
        )
        self.cluster.expectIdle()
        self.world.expect("no replication slot outlasts its views") { self.world.database.current.slots.keys.first }
    }
}
