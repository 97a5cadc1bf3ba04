internal import ClusterCore
package import ClusterService
package import CoreTypes
package import Environment
internal import JobExecution
package import JobsCore
internal import Locks
internal import Platform
internal import WireFormat
package import WorkerService

/// A blocking client of a cluster's jobs and their checkpoints, for a node and for its child processes.
package struct JobsLink: Sendable {
    /// A function that sends a request to ``serve(_:on:respond:)``, and passes on nil if the node is gone.
    package typealias Send = @Sendable (_ request: [UInt8], _ receive: @escaping @Sendable ([UInt8]?) -> Void) -> Void

    /// The jobs of all materialized views, and the nodes as seen by the node that responded.
    package struct Generations: Sendable {
        package var jobs: [String: GenerationJob] = [:]

        /// The reachable nodes, starting with the one that responded.
        package var present: [ReplicaID] = []

        /// Whether the node replicates the job catalog, and is therefore notified of its changes.
        package var hasReplica = true

        package init() {}
    }

    /// The first byte of a request, which differs from those of the store's relay.
    private enum Tag: UInt8 {
        case query = 0x80
        case command, ask, generations, supportsViews, makeGroup, identity, supportsLayers, roster, supportsNamedLookups
    }

    private let send: Send
    private let isWanted: @Sendable () -> Bool
    private var home = Home()

    /// The number and the state of the node that serves the link, once they are known.
    private final class Home: Sendable {
        let known = Mutex<(id: ReplicaID, disk: StateDisk)?>(nil)
    }

    /// The interval at which a call that has no response checks whether it is still wanted.
    private static let checkMilliseconds: Int64 = 100
    private static let progressMilliseconds: Int64 = 1_000
    private static let malformed = ClusterError.node("cannot decode the response: the nodes run different versions")

    package init(send: @escaping Send, isWanted: @escaping @Sendable () -> Bool = { true }) {
        (self.send, self.isWanted) = (send, isWanted)
    }

    package init(_ node: ClusterNode, isWanted: @escaping @Sendable () -> Bool = { true }) {
        self.init(send: { Self.serve($0, on: node, respond: $1) }, isWanted: isWanted)
    }

    /// Returns a link whose calls fail once `isWanted` returns false.
    package func waiting(while isWanted: @escaping @Sendable () -> Bool) -> JobsLink {
        var link = JobsLink(send: self.send, isWanted: isWanted)
        link.home = self.home
        return link
    }

    private func call(_ tag: Tag, _ body: [UInt8] = []) throws(ClusterError) -> [UInt8] {
        let response = Mutex<[UInt8]?>(nil)
        let wakeup = Wakeup()
        guard self.isWanted() else { throw .node("the request was cancelled") }
        self.send([tag.rawValue] + body) { bytes in
            response.withLock { $0 = bytes ?? Array("the node is not responding".utf8) + [0] }
            wakeup.signal()
        }
        while self.isWanted() {
            wakeup.wait(milliseconds: Self.checkMilliseconds)
            guard var bytes = response.withLock({ $0.take() }) else { continue }
            guard bytes.popLast() == 1 else { throw .node(String(decoding: bytes, as: UTF8.self)) }
            return bytes
        }
        throw .node("the request was cancelled")
    }

    private func ask(_ request: [UInt8], of node: ReplicaID, milliseconds: Int64) throws(ClusterError) -> [UInt8] {
        try self.call(.ask, Self.address(node, milliseconds) + request)
    }

    private static func address(_ node: ReplicaID, _ milliseconds: Int64) -> [UInt8] {
        var writer = ByteWriter()
        writer.append(node)
        writer.append(UInt32(milliseconds))
        return writer.bytes
    }

    /// Sends a request to a node without waiting; `receive` is called only if the node replies.
    func post(
        _ request: [UInt8],
        to node: ReplicaID,
        milliseconds: Int64,
        receive: @escaping @Sendable ([UInt8]) -> Void
    ) {
        self.send([Tag.ask.rawValue] + Self.address(node, milliseconds) + request) { reply in
            if var reply, reply.popLast() == 1 { receive(reply) }
        }
    }

    /// Returns the members, of which those with the given labels are eligible, or nil if the node does not respond.
    func roster(labels: NodeLabels) -> NodeRoster? {
        try? NodeRoster(self.call(.roster, Array(labels.description.utf8)))
    }

    // MARK: The catalog

    package func supportsViews() throws(ClusterError) -> Bool { try self.call(.supportsViews) == [1] }

    /// Returns whether all nodes have ``JobCatalog/layersVersion``.
    package func supportsLayers() throws(ClusterError) -> Bool { try self.call(.supportsLayers) == [1] }

    package func supportsNamedLookups() throws(ClusterError) -> Bool { try self.call(.supportsNamedLookups) == [1] }

    /// Creates the Raft group of the job catalog, unless it exists.
    package func makeGroup() throws(ClusterError) { _ = try self.call(.makeGroup) }

    /// Reads the jobs of views linearizably.
    package func generations() throws(ClusterError) -> Generations {
        let reply = try self.call(.generations)
        var reader = ByteReader(reply[...])
        guard let hasReplica = reader.read(UInt8.self), let present = reader.readReplicas(limit: .max),
            let jobs = JobCatalog.generationJobs(from: Array(reply.suffix(reader.count)))
        else { throw Self.malformed }
        var found = Generations()
        for job in jobs where !job.isRetired { found.jobs[job.generation] = job }
        (found.present, found.hasReplica) = (present, hasReplica == 1)
        return found
    }

    package func job(_ id: UInt64) throws(ClusterError) -> JobCatalog.Job? {
        JobCatalog.jobs(from: try self.call(.query, JobCatalog.query(id)))?.first
    }

    /// Proposes a command, and returns its result, or nil if the catalog has refused it.
    @discardableResult
    package func perform(_ command: JobCommand) throws(ClusterError) -> UInt64? {
        if case .done(let result) = JobOutcome(try self.call(.command, command.encoded)) { result } else { nil }
    }

    // MARK: Other nodes

    /// Returns a job's progress, or nil if its manager does not report any.
    ///
    /// Only the leader knows why a job is waiting, so the given nodes are asked about a job that has not started.
    package func progress(of job: JobCatalog.Job, waitingOn nodes: [ReplicaID] = []) -> JobProgressReport? {
        let request = NodeRequest.progress(job: job.id).bytes
        for node in job.state == .running ? job.manager.map({ [$0] }) ?? [] : job.state.isTerminal ? [] : nodes {
            guard let reply = try? self.ask(request, of: node, milliseconds: Self.progressMilliseconds),
                case .progress(let report) = try? NodeReply(reply)
            else { continue }
            return report
        }
        return nil
    }

    /// Returns the health of the jobs that a node manages, or nothing if it does not respond.
    package func health(ofJobsOn manager: ReplicaID) -> [UInt64: JobHealth] {
        let reply = try? self.ask(NodeRequest.health.bytes, of: manager, milliseconds: Self.progressMilliseconds)
        return reply.flatMap { NodeReply(received: $0).value(as: [UInt64: JobHealth].self) } ?? [:]
    }

    /// Returns the disk of a node, on which ``directory(of:)`` has that node's copy of a checkpoint.
    package func disk(of node: ReplicaID) -> any Disk {
        // A request for each file would cost more than the rest of a small checkpoint.
        if let (id, disk) = self.findHome(), id == node { return disk }
        return PeerDisk(peer: node, isWanted: self.isWanted) { requests, milliseconds in
            requests.map { request in
                Result { () throws(ClusterError) in try self.ask(request, of: node, milliseconds: milliseconds) }
            }
        }
    }

    private func findHome() -> (id: ReplicaID, disk: StateDisk)? {
        if self.home.known.withLock({ $0 == nil }), let reply = try? self.call(.identity) {
            var reader = ByteReader(reply[...])
            let (id, directory) = (reader.readReplica(), String(decoding: reply.suffix(reader.count), as: UTF8.self))
            self.home.known.withLock { $0 = id.map { ($0, StateDisk(nodeDirectory: directory)) } }
        }
        return self.home.known.withLock { $0 }
    }

    /// Returns the disks of all nodes, for a worker of the node with the given data directory.
    package func disks(nodeDirectory: String) -> NodeDisks {
        NodeDisks(
            directory: StateDisk(nodeDirectory: nodeDirectory).directory,
            ownNode: { self.findHome()?.id },
            disk: self.disk(of:)
        )
    }

    package static func directory(of checkpoint: StreamCheckpoint) -> String {
        "\(StateKeeper.folder(of: checkpoint.job))/\(checkpoint.stream)"
    }

    /// Reads a part of a blob of a view's checkpoint, which is never a savepoint, from a node's disk.
    package static func readBlob(
        _ name: String,
        of checkpoint: StreamCheckpoint,
        _ range: Range<Int>,
        on disk: any Disk
    ) throws -> [UInt8] {
        let file = try disk.openFile("\(Self.directory(of: checkpoint))/blobs/\(name)")
        return try unsafe [UInt8](unsafeUninitializedCapacity: range.count) { storage, count in
            let whole = UnsafeMutableRawBufferPointer(storage)
            let target = unsafe UnsafeMutableRawBufferPointer(rebasing: whole[..<range.count])
            count = try unsafe file.read(at: Int64(range.lowerBound), into: target)
        }
    }

    /// The timeout for copying a checkpoint.
    ///
    /// A later attempt keeps the blobs that have arrived.
    private static let copyMilliseconds: Int64 = 60_000

    /// Adds a copy of a view's checkpoint on a node, and records it in the catalog.
    package func copy(_ checkpoint: StreamCheckpoint, to node: ReplicaID) throws(ClusterError) {
        let order = StreamSupervisor.CopyCommand(repairing: checkpoint, on: node, random: SystemEntropy().next())
        let request = NodeRequest.copy(order, job: checkpoint.job, epoch: 0).bytes
        let reply = try self.ask(request, of: node, milliseconds: Self.copyMilliseconds)
        if case .problem(let reason) = try? NodeReply(reply) { throw .node(reason) }
        guard case .done = try? NodeReply(reply) else { throw Self.malformed }
        var copy = checkpoint
        copy.holders = [node]
        try self.perform(.view(checkpoint.job, .copied(copy)))
    }

    // MARK: The node's side

    package static func isRequest(_ request: [UInt8]) -> Bool { request.first.flatMap(Tag.init) != nil }

    /// Serves a request without blocking.
    package static func serve(_ request: [UInt8], on node: ClusterNode, respond: @escaping @Sendable ([UInt8]) -> Void)
    {
        let give: @Sendable (Result<[UInt8], ClusterError>) -> Void = { result in
            do throws(ClusterError) { respond(try result.get() + [1]) } catch { respond(Array("\(error)".utf8) + [0]) }
        }
        let body = Array(request.dropFirst())
        switch request.first.flatMap(Tag.init) {
        case .query: node.post { $0.call(.query(body), group: JobCatalog.group, give) }
        case .command: node.post { $0.call(.command(body), group: JobCatalog.group, give) }
        case .ask:
            var reader = ByteReader(body[...])
            guard let peer = reader.readReplica(), let timeout = reader.read(UInt32.self) else {
                return give(.failure(Self.malformed))
            }
            if let error = SilentPeers.error(for: peer, of: node) { return give(.failure(error)) }
            let inner = Array(body.suffix(reader.count))
            node.post { $0.ask(inner, of: peer, .jobs, milliseconds: Int64(timeout), give) }
        case .roster:
            let labels = NodeLabels(text: String(decoding: body, as: UTF8.self)) ?? NodeLabels()
            node.post { node in
                let (own, members) = (node.id, node.members)
                node.ask(NodeRequest.fitness.bytes, of: own, .jobs, milliseconds: Self.checkMilliseconds) { reply in
                    let silent = (try? NodeReply(reply.get()))?.value(as: FitnessReport.self)?.silent ?? []
                    give(.success(NodeRoster(own: own, members, labels: labels, silent: silent).bytes))
                }
            }
        case let tag?:
            // tidy:allow bridges from the thread of a link
            Task {
                do throws(ClusterError) { give(.success(try await Self.serve(tag, node))) } catch {
                    give(.failure(error))
                }
            }
        case nil: give(.failure(Self.malformed))
        }
    }

    private static func serve(_ tag: Tag, _ node: isolated ClusterNode) async throws(ClusterError) -> [UInt8] {
        var writer = ByteWriter()
        if tag == .identity {
            writer.append(node.id)
            return writer.bytes + node.configuration.directory.utf8
        }
        if tag == .supportsLayers { return [try await JobsClient(node).supports(JobCatalog.layersVersion) ? 1 : 0] }
        if tag == .supportsNamedLookups {
            return [try await JobsClient(node).supports(JobCatalog.namedLookupsVersion) ? 1 : 0]
        }
        if tag == .makeGroup { try await node.makeGroup(JobCatalog.group, of: .jobs) }
        let isSupported = try await JobsClient(node).supportsViews
        guard tag == .generations else { return [isSupported ? 1 : 0] }
        writer.append(UInt8(node.view(of: JobCatalog.group)?.allVoters.contains(node.id) == true ? 1 : 0))
        let own = node.id
        writer.append([own] + node.members.filter { $0.isPresent && $0.id != own }.map(\.id), limit: .max)
        guard isSupported, try await node.hasGroup(JobCatalog.group) else { return writer.bytes }
        return try await writer.bytes + node.call(.query(JobCatalog.generationsQuery), group: JobCatalog.group)
    }
}

extension JobCatalog.Job {
    package func health(_ report: JobProgressReport?, now: Int64) -> JobHealth {
        self.health(report, failure: self.failure, now: now)
    }

    package func health(reported: JobHealth?, now: Int64) -> JobHealth {
        self.health(reported: reported, failure: self.failure, now: now)
    }

    /// The error with which the job has failed.
    package var failure: String? {
        self.state == .failed || self.isRetrying
            ? ProgramResult(json: self.detail)?.failure ?? "its job has failed" : nil
    }

    /// The error with which the job's program has failed recently, as opposed to the loss of a process.
    package var programFailure: (message: String, fault: JobFault)? {
        if let failure { return (failure, ProgramResult(json: self.detail)?.knownFault ?? .other) }
        let recent = self.restarts.trouble(at: SystemWallClock().millisecondsSince1970)
        return recent.last { $0.fault != .interrupted }.map { ($0.reason, $0.fault) }
    }
}
