internal import ClusterCore
internal import ConnectorKit
internal import CoreTypes
internal import JobExecution
internal import JobsCore
internal import Platform

/// The nodes on which the files of a program's streams allow it to run.
///
/// It must see the directories that it has been writing, and it prefers the nodes that have its input.
struct StreamLocality {
    private let files: ProgramFiles
    private let job: UInt64
    let labels: NodeLabels
    private let workers: ClusterWorkers

    /// The nodes and the writer for which the last survey was made.
    private var surveyed: (nodes: [WorkerNode], absent: [WorkerNode], writer: UInt32?, job: UInt64?)?
    private var nextSurveyAt: Duration?

    /// The nodes that have some files of every input, or nil if there is no such input.
    private(set) var readers: Set<ReplicaID>?

    /// The nodes that see the output directories, or nil if any node will do.
    private var writers: Set<UInt32>?

    /// The reason why the program cannot run anywhere, if its output is on a node that is down.
    private(set) var want: String?

    /// The interval between the queries to nodes that have not replied.
    private static let surveyInterval = Duration.seconds(5)

    init(_ files: ProgramFiles, of job: JobCatalog.Job, _ workers: ClusterWorkers) {
        self.files = files
        self.job = job.id
        self.labels = job.program.labels
        self.workers = workers
    }

    /// Returns the nodes on which the program may run; it is never moved off its node because of its files.
    mutating func places(among nodes: [WorkerNode], _ supervisor: StreamSupervisor, now: Duration) -> [ReplicaID] {
        let (labelled, absent) = (nodes.with(self.labels), self.workers.absentNodes.with(self.labels))
        let newest = supervisor.committed.values.max { ($0.job, $0.number, $0.stream) < ($1.job, $1.number, $1.stream) }
        let writer = (labelled + absent).first { $0.id.node == newest?.holders.first?.node }
        let writes = !self.files.streamOutputs.isEmpty || self.files.isIncomplete
        let key = (
            nodes: labelled, absent: absent, writer: writes ? writer?.id.node : nil, job: writes ? newest?.job : nil
        )
        if self.surveyed.map({ $0 != key }) ?? true || self.nextSurveyAt.map({ now >= $0 }) ?? false {
            let survey = FileSurvey(JobsLink(self.workers.node)) { [workers] node in
                workers.nodes.contains { $0.id == node }
            }
            let locality = survey.locality(of: self.files.inputs, among: labelled.map(\.id))
            self.nextSurveyAt = locality.silent.isEmpty ? nil : now + Self.surveyInterval
            // Assume that a node that did not reply still sees the same files.
            let before = self.readers?.intersection(locality.silent) ?? []
            self.readers = self.files.inputs.isEmpty ? nil : before.union(locality.seeingAll)
            if key.writer != self.surveyed?.writer || key.job != self.surveyed?.job { self.writers = nil }
            if writes, let writer {
                self.findWriters(writer, among: labelled, isInherited: newest?.job != self.job, survey, now)
            }
            self.surveyed = key
        }
        let able = labelled.map(\.id).filter { self.writers?.contains($0.node) ?? true || $0 == supervisor.place }
        let near = able.filter { self.readers?.contains($0) ?? true || $0 == supervisor.place }
        self.want = nil
        if able.isEmpty, let node = key.writer {
            let what = self.files.streamOutputs.map { "'\($0)'" }.joined(separator: ", ")
            self.want =
                "is waiting for node \(node), whose disk has its \(what.isEmpty ? "files" : "output in " + what)"
        }
        return near.isEmpty ? able : near
    }

    private mutating func findWriters(
        _ writer: WorkerNode,
        among nodes: [WorkerNode],
        isInherited: Bool,
        _ survey: FileSurvey,
        _ now: Duration
    ) {
        var found: Set<UInt32> = self.files.isIncomplete ? [] : Set(nodes.map(\.id.node))
        for directory in self.files.streamOutputs {
            let request = NodeRequest.file(.probe([directory + "/*"], isDetailed: true))
            let replies = survey.ask(request, of: nodes.map(\.id), milliseconds: FileSurvey.quickMilliseconds)
            if replies.count < nodes.count { self.nextSurveyAt = now + Self.surveyInterval }
            var views: [UInt32: OutputHome.View] = [:]
            for node in nodes {
                guard let reply = replies[node.id] else { continue }
                // Without the view of a node that runs an older release, nothing shows that the disks differ.
                guard let probe = DirectoryProbe(reply) else { return self.writers = nil }
                views[node.id.node] = OutputHome.View(probe: probe, isOnWritersHost: node.host == writer.host)
            }
            let known: Set<UInt32> = views[writer.id.node] == nil && !isInherited ? self.writers ?? [] : []
            found.formIntersection(
                known.union(OutputHome.nodes(sharingWith: writer.id.node, views, isInherited: isInherited))
            )
        }
        self.writers = found.union([writer.id.node])
    }
}
