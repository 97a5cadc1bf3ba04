internal import ActorService
internal import ActorsCore
internal import ClusterService
internal import DataCore
internal import DataService
internal import Engine
internal import FluentSyntax
internal import JobExecution
internal import JobsCore
internal import Platform
internal import ServingService

/// The registration of a program's actors with a cluster.
///
/// It is stored as a row that refers to a job, and the nodes run the actors for as long as that job is active.
struct ActorPublication {
    private let name: String
    private let key: DataKey
    private let calls: DataCalls

    /// The job name for a submission whose only purpose is to keep actors running.
    ///
    /// A program cannot define a job with this name.
    static let jobName = "(actors)"

    private static let pollMilliseconds: Int64 = 20

    /// Creates the registration for the program with the given name.
    init(_ name: String, by calls: DataCalls) throws(EvaluationError.Code) {
        guard let key = ActorProgram.key(of: name) else {
            throw .host(message: "the program's name is too long: \(name.prefix(100))…")
        }
        (self.name, self.key, self.calls) = (name, key, calls)
    }

    /// Returns the programs that export the given actor type, each mapped to whether its type is durable.
    static func exporters(of type: String, by calls: DataCalls) throws(EvaluationError.Code) -> [String: Bool] {
        var found: [String: Bool] = [:]
        for (key, row) in try calls.rows(in: ActorProgram.space) {
            let outline = (try? ActorProgram(row.value))?.outlines.first { $0.name == type && $0.isExported }
            found[String(decoding: key.key, as: UTF8.self)] = outline?.isDurable
        }
        return found
    }

    /// Registers the program's actors with the cluster on behalf of the given job.
    ///
    /// Does nothing if an earlier run of the job has already registered them.
    func publish(
        _ program: ActorProgram,
        for cluster: ClusterActors,
        claiming names: Set<String>? = nil,
        serving: ServingNodeService? = nil
    ) throws(EvaluationError.Code) {
        var program = program
        program.job = cluster.job
        let content = program.encoded
        guard content.count <= DataStore.valueBytesLimit else {
            throw .host(
                message: "the program is \(content.count) bytes long, but the limit is \(DataStore.valueBytesLimit)"
            )
        }
        try self.checkServiceNames(of: program, cluster)
        while true {
            let row = try self.calls.row(self.key)
            if let known = row.flatMap({ try? ActorProgram($0.value) }) {
                if known.job == cluster.job, known.includes(program) { return }
                if known.job != cluster.job, let names, cluster.replace != nil, cluster.isOpen(known.job) {
                    try self.checkClaims(of: program, after: known, names)
                }
                if known.job != cluster.job { try self.succeed(known, with: program, cluster, serving) }
            }
            let transaction = DataTransaction(
                reads: [DataTransaction.Read(self.key, version: row?.version ?? 0)],
                operations: [.set(self.key, content, milliseconds: nil)]
            )
            switch try self.calls.commit(transaction) {
            case .done: return
            case .conflict: continue
            case let outcome: throw DataCalls.refusal(outcome)
            }
        }
    }

    /// Throws if another running program already defines a service with the same name as one of this program's
    /// services.
    private func checkServiceNames(of program: ActorProgram, _ cluster: ClusterActors) throws(EvaluationError.Code) {
        guard !program.services.isEmpty else { return }
        for (key, row) in try self.calls.rows(in: ActorProgram.space) where key != self.key {
            guard let other = try? ActorProgram(row.value),
                let name = other.services.first(where: program.services.contains),
                cluster.isOpen(other.job)
            else { continue }
            let (owner, job) = (String(decoding: key.key, as: UTF8.self), JobName.text(of: other.job))
            throw .host(
                message:
                    "the service \(name) is already defined by \(owner) (\(job)); cancel that job, or choose another name"
            )
        }
    }

    /// Throws if a replacement seems to rename a type, whose actors would then start without their stored states.
    private func checkClaims(
        of new: ActorProgram,
        after old: ActorProgram,
        _ names: Set<String>
    ) throws(EvaluationError.Code) {
        guard
            let added = new.outlines.first(where: { type in
                type.isDurable && !old.outlines.contains { $0.name == type.name }
            })
        else { return }
        for type in old.outlines
        where !names.contains(type.name) && !new.outlines.contains(where: { $0.name == type.name }) {
            guard try self.newestState(of: type.name) != nil else { continue }
            throw .host(
                message: "the cluster has actors of the type \(type.name), which \(self.name) no longer defines, and "
                    + "\(added.name) is new; restore the name, or cancel \(JobName.text(of: old.job)) first to start "
                    + "with empty actors"
            )
        }
    }

    /// Ends the job that currently runs the actors, so that this job can take them over.
    ///
    /// Throws if replacement is not allowed or the stored actor states are incompatible.
    private func succeed(
        _ old: ActorProgram,
        with new: ActorProgram,
        _ cluster: ClusterActors,
        _ serving: ServingNodeService?
    ) throws(EvaluationError.Code) {
        let isOpen = cluster.isOpen(old.job)
        // A run that is about to be cancelled must not end the job that has replaced it.
        guard !isOpen || (cluster.replace != nil && old.job < new.job) else {
            throw .host(
                message: "\(JobName.text(of: old.job)) already runs the actors of a program named \(self.name); start "
                    + "this one with --replace to take over their states and messages, or give it another name"
            )
        }
        for type in new.outlines {
            let objection = try old.outlines.first { $0.name == type.name }.flatMap {
                old throws(EvaluationError.Code) in
                try type.objection(toFollowing: old) { () throws(EvaluationError.Code) in
                    try self.newestState(of: type.name)
                }
            }
            if let objection { throw .host(message: objection) }
        }
        if isOpen, old.outlines.contains(where: { $0.name == CompiledTasks.typeName }) {
            serving?.drain(self.name, job: old.job)
        }
        // End the old job before publishing, so that a restart of this program finds that it has ended.
        if isOpen { cluster.replace?(old.job) }
    }

    /// Returns the highest state version among the stored actors of the given type, or nil if there are none.
    private func newestState(of type: String) throws(EvaluationError.Code) -> Int64? {
        let (space, prefix) = (ActorAddress.space(of: self.name), Array(type.utf8) + [0])
        var (newest, last): (Int64?, DataKey?)
        while true {
            let page = try self.calls.read(.rows(space: space, prefix: prefix, after: last)) {
                try DataStore.rows(from: $0)
            }
            for (key, row) in page.elements {
                (newest, last) = (max(newest ?? 0, (try? ActorRecord(row.value))?.version ?? .max), key)
            }
            if page.isLast || page.elements.isEmpty { return newest }
        }
    }

    /// Submits a job whose only purpose is to keep the actors running, unless a job already runs the same source code.
    ///
    /// This is used by programs that do not themselves run as a cluster job. If `replaces` is true, any running job is
    /// replaced, regardless of its source code.
    ///
    /// - Returns: The human-readable job ID.
    func submit(
        _ program: ActorProgram,
        to access: any ClusterAccess,
        replaces: Bool,
        in context: ProgramContext
    ) throws -> String {
        let before = try self.running(access)
        if let before, !replaces, before.includes(program) || program.includes(before) {
            // The existing job continues with the extended source code, and transient actors keep their state.
            try self.publish(program, for: ClusterActors(job: before.job, epoch: 0, endsWhenIdle: false) { _ in true })
            return JobName.text(of: before.job)
        }
        var submission = JobSubmission(SubmittedJob(actors: program), context.source, context.options)
        submission.replacesRunning = replaces
        let id = try self.calls.asking { () throws(ClusterError) in try access.submit(submission, isStream: false) }
        let pause = Wakeup()
        while true {
            let status = try self.status(of: id, access)
            // Another process with the same source may have submitted the job first.
            if let now = try self.running(access), now.includes(program), now.job != before?.job {
                return JobName.text(of: now.job)
            }
            guard !status.hasEnded else { throw ClusterError.refused(status.result?.failure ?? "\(id) was cancelled") }
            pause.wait(milliseconds: Self.pollMilliseconds)
        }
    }

    private func running(_ access: any ClusterAccess) throws -> ActorProgram? {
        guard let known = try self.calls.row(self.key).flatMap({ try? ActorProgram($0.value) }) else { return nil }
        // If the cluster no longer has a record of the job, it ended long ago.
        return (try? self.status(of: JobName.text(of: known.job), access))?.hasEnded == false ? known : nil
    }

    private func status(of job: String, _ access: any ClusterAccess) throws -> SubmittedJobStatus {
        try self.calls.asking { () throws(ClusterError) in try access.job(job, waits: false) }
    }
}

extension SubmittedJob {
    fileprivate init(actors: ActorProgram) {
        self.name = ActorPublication.jobName
        self.optionValues = actors.encoded
    }
}
