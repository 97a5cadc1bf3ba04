internal import ClusterCore
package import ConnectorKit
internal import CoreTypes
internal import Environment
package import JobExecution
internal import JobsCore
internal import Locks
internal import Platform

/// The files of all nodes, as one program sees them in one process.
///
/// It reaches the other nodes through its own node, so it works the same in a node, a worker and the SQL process.
///
/// Isolation: any thread, except for a node's event loop.
package final class ClusterFiles: FileCluster {
    /// The purpose of the access, which decides what happens if a node is down.
    package enum Use: Sendable {
        /// The process that evaluates a job's program waits for the node, and reports the files.
        case program(ProgramReport, OwnJob?)
        /// An additional worker waits too.
        case worker
        /// A client's statement fails, and also reads the files of its own node if that runs no workers.
        case statement
        /// A check only samples the files, so it ignores the node.
        case check
    }

    struct State {
        var roster: (value: NodeRoster, at: Duration)?
        var outputs: [String] = []

        /// The site of each listed file, by the bytes of its name.
        var sites: [[UInt8]: FileSite] = [:]
        var recorded: InputSites?

        /// The node that had the last file that this process opened.
        var lastHolder: UInt32?
        var wasInterrupted: Bool = false
    }

    private static let rosterLifetime = Duration.milliseconds(200)
    private static let pollMilliseconds: Int64 = 250

    /// The number of polls after which a waiting job tries again, even if no node has come or gone.
    private static let pollLimit: Int = 20

    /// The time for which a check waits for a node, which is well within the time limit of a submission.
    private static let checkMilliseconds: Int64 = 1_000

    let use: Use
    let state = Mutex(State())

    /// The nodes of the previous run's workers, which have its intermediate data.
    let before: [ReplicaID]
    private let link: JobsLink
    private let labels: NodeLabels
    private let isWanted: @Sendable () -> Bool
    private let board = RetryBoard.current
    private let clock = SystemMonotonicClock()

    /// Creates the access of a program with the given run parameters, which stops waiting once it is not wanted.
    package convenience init(
        _ link: JobsLink,
        for use: Use,
        parameters: [String: String],
        isWanted: @escaping @Sendable () -> Bool = { true }
    ) {
        self.init(link, for: use, labels: JobSubmission.labels(in: parameters), before: [], isWanted: isWanted)
    }

    init(
        _ link: JobsLink,
        for use: Use,
        labels: NodeLabels,
        before: [ReplicaID],
        isWanted: @escaping @Sendable () -> Bool
    ) {
        self.link = link
        self.use = use
        self.labels = labels
        self.before = before
        self.isWanted = isWanted
    }

    /// Creates connectors whose file sources use this access.
    package func connecting<Connectors>(_ make: () -> Connectors) -> Connectors { FileClusterScope.run(in: self, make) }

    /// Whether a cancellation has ended a wait, so that the resulting error is not a failure of the program.
    package var wasInterrupted: Bool { self.state.withLock { $0.wasInterrupted } }

    // MARK: Nodes

    func roster() throws(ConnectorError) -> NodeRoster {
        let now = self.clock.now
        if let known = self.state.withLock({ $0.roster }), now - known.at < Self.rosterLifetime { return known.value }
        var reply: NodeRoster? = self.link.roster(labels: self.labels)
        // A node that has started on a full disk tries to publish its address to its workers every five seconds.
        for _ in 0..<2 * Self.pollLimit where reply == nil {
            guard case .worker = self.use else { break }
            Wakeup().wait(milliseconds: Self.pollMilliseconds)
            reply = self.link.roster(labels: self.labels)
        }
        guard var roster = reply else {
            throw ConnectorError(
                .external,
                retry: .after(.seconds(1)),
                "cannot list the nodes: this node is not responding"
            )
        }
        if case .statement = self.use, let own = roster.members.firstIndex(where: { $0.id == roster.own }) {
            roster.members[own].isEligible = true
        }
        self.state.withLock { $0.roster = (roster, now) }
        return roster
    }

    package func ownNode() throws(ConnectorError) -> UInt32 {
        if let known = self.state.withLock({ $0.roster }) { return known.value.own.node }
        return try self.roster().own.node
    }

    private func isPresent(_ node: ReplicaID) -> Bool { (try? self.roster())?[node.node]?.isPresent == true }

    /// A client whose requests end if their node goes down, even after a cancellation, which a final checkpoint follows.
    var requests: FileSurvey { FileSurvey(self.link, isAwaited: self.isPresent) }

    /// A client whose requests also end with a cancellation.
    var listings: FileSurvey { FileSurvey(self.link) { self.isWanted() && self.isPresent($0) } }

    package func survey(_ patterns: [String], except known: Set<UInt32>) throws(ConnectorError) -> DirectorySurvey {
        // A node that a running stream does not read yet is asked again soon, and must not delay the others.
        try self.survey(patterns, try self.roster(), except: known, isDetailed: true, isQuick: !known.isEmpty)
    }

    func survey(
        _ patterns: [String],
        _ roster: NodeRoster,
        except known: Set<UInt32> = [],
        isDetailed: Bool = false,
        isQuick: Bool = false
    ) throws(ConnectorError) -> DirectorySurvey {
        let nodes = roster.present.filter { !known.contains($0.node) }
        let isQuick = if case .check = self.use { true } else { isQuick }
        let replies = self.requests.ask(
            .file(.probe(patterns, isDetailed: isDetailed)),
            of: nodes,
            milliseconds: isQuick ? Self.checkMilliseconds : FileSurvey.listMilliseconds
        )
        var survey = DirectorySurvey(own: roster.own.node)
        survey.absent = (roster.absent + nodes.filter { replies[$0] == nil }.map(\.node)).sorted()
        for (node, reply) in replies.sorted(by: { $0.key < $1.key }) {
            if let probe = DirectoryProbe(reply) {
                survey.probes[node.node] = probe
            } else {
                survey.older.append(node.node)
            }
        }
        return survey
    }

    package func follow(_ request: [UInt8], on node: UInt32) -> [UInt8]? {
        // During a short break of a link, the stream keeps reading the other nodes.
        let requests = FileSurvey(self.link) { (try? self.roster())?[$0.node]?.isUp == true }
        guard let id = (try? self.roster())?[node]?.id,
            case .bytes(let reply)? = requests.ask(.file(.follow(request)), of: [id])[id]
        else { return nil }
        return reply
    }

    // MARK: Waiting and reporting

    package func wait(_ reason: String) throws(ConnectorError) {
        switch self.use {
        case .statement, .check:
            throw ConnectorError(
                .external,
                retry: .never,
                "cannot read all files now: a job in this situation \(reason)"
            )
        case .program, .worker: break
        }
        let start = try self.roster()
        let links = start.members.filter { $0.isUp && !$0.isPresent }.map { NodeFault.link(start.own, $0.id) }
        self.board.report(links.map { "\($0), so " }.joined() + "the job \(reason)", adding: 1)
        defer { self.board.report(nil, adding: -1) }
        for _ in 0..<Self.pollLimit {
            try self.checkIsWanted()
            Wakeup().wait(milliseconds: Self.pollMilliseconds)
            let roster = try self.roster()
            if roster.present != start.present || roster.absent != start.absent { return }
        }
    }

    func checkIsWanted() throws(ConnectorError) {
        guard !self.isWanted() || ConnectorCaller.current?.isCancelled() == true else { return }
        if !self.isWanted() { self.state.withLock { $0.wasInterrupted = true } }
        throw ConnectorError(.external, retry: .never, "the job was stopped while it was waiting for a node")
    }

    /// The kind of node for which a job waits while no node is eligible.
    var neededNode: String { self.labels.isEmpty ? "a node that runs workers" : NodeNeeds(labels: self.labels).summary }

    package func noteOutput(_ path: String) {
        guard case .program = self.use else { return }
        self.state.withLock { if !$0.outputs.contains(path) { $0.outputs.append(path) } }
    }

    package func report(_ totals: [FileTotals], of input: String) {
        if case .program(let report, _) = self.use { report.note(totals, of: input) }
    }
}

/// The files of one listing that are on the same nodes.
final class FileSite: Sendable {
    let nodes: Set<ReplicaID>
    let listing: FileListing

    /// Some of the files with their fingerprints, by which another node that has them is recognised.
    let samples: [Split]
    let contents: [UInt64]?

    init(nodes: Set<ReplicaID>, listing: FileListing, samples: [Split], contents: [UInt64]?) {
        self.nodes = nodes
        self.listing = listing
        self.samples = samples
        self.contents = contents
    }
}
