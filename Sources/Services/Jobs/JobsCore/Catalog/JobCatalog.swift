package import ClusterCore
package import CoreTypes
import WireFormat

/// The replicated catalog of the programs that were submitted to a cluster, and of their outcomes.
///
/// The nodes that replicate the catalog run the programs. Each run has a fencing epoch, which is the index of the log
/// entry that started it. Reports from older runs are rejected.
package struct JobCatalog: StateMachine {
    package struct Job: Hashable, Sendable {
        package enum State: UInt8, Hashable, Sendable {
            case submitted
            case running
            case finished
            case failed
            case cancelled

            package var isTerminal: Bool { self.rawValue >= Self.finished.rawValue }
        }

        /// The index of the log entry that submitted the job.
        package let id: UInt64
        package var program: JobSubmission
        package var state = State.submitted

        /// The epoch of the newest run, or 0 before the first run.
        package var epoch: UInt64 = 0
        package var runCount: UInt32 = 0
        package var isCancelRequested = false

        /// The newest checkpoint of each of the job's streams, sorted by stream name.
        package var checkpoints: [StreamCheckpoint] = []

        /// The job's JSON summary or failure reason, shown to users after it has ended.
        package var detail = ""
    }

    /// The maximum number of jobs in the catalog.
    ///
    /// The oldest ended job is evicted first. If no job has ended, submissions are rejected.
    package static let jobsLimit = 1_000
    package static let detailBytesLimit = 64 << 10

    /// The maximum number of streams in one program.
    package static let streamsLimit = 256

    /// The placeholder manager ID for a run that its manager has released.
    ///
    /// The leader takes over such a job.
    package static let noManager = ReplicaID(node: 0)

    /// The jobs sorted by ID, which is the order of submission.
    package internal(set) var jobs: [Job] = []

    /// The numbers of the nodes that an operator has drained.
    package private(set) var drained: Set<UInt32> = []

    package init() {}

    package subscript(id: UInt64) -> Job? { self.place(id).map { self.jobs[$0] } }

    /// The jobs whose on-disk state may still be needed.
    ///
    /// These are the unfinished jobs, the jobs whose checkpoints they resume from, and the jobs of views.
    package var jobsWithState: [UInt64] {
        // The shuffle data of a batch job that has ended is no longer needed.
        let own = self.jobs.filter { $0.state != .finished && !($0.state.isTerminal && $0.checkpoints.isEmpty) }
        let homes = own.filter { !$0.state.isTerminal }.flatMap { $0.checkpoints.map(\.job) }
        return Set((own + self.jobs.filter(\.program.holdsView)).map(\.id) + homes).sorted()
    }

    // MARK: Commands

    package mutating func apply(_ bytes: [UInt8], at index: LogIndex) throws(UnreadableCommand) -> [UInt8] {
        guard let command = JobCommand(bytes) else {
            try UnreadableCommand.check(bytes, newest: JobCommand.newestKind)
            return JobOutcome.unreadable.encoded
        }
        return self.perform(command, at: index.rawValue).encoded
    }

    private mutating func perform(_ command: JobCommand, at index: UInt64) -> JobOutcome {
        switch command {
        case .submit(let program): return self.submit(program, at: index)
        case .replace(let program, let newest): return self.replace(with: program, newest: newest, at: index)
        case .begin(let id):
            guard let place = self.place(id), !self.jobs[place].state.isTerminal, !self.jobs[place].isCancelRequested,
                !self.isHeld(place)
            else { return .refused }
            // Keep the locations of the previous run's workers and files, because the new run may end before it records
            // its own.
            let (workers, sites) = (self.jobs[place].workers, self.jobs[place].sites)
            self.jobs[place].state = .running
            self.jobs[place].epoch = index
            self.jobs[place].runCount += 1
            self.jobs[place].workers = workers
            self.jobs[place].sites = sites
            return .done(index)
        case .end(let id, let epoch, let state, let detail):
            guard state.isTerminal, let place = self.place(id), self.jobs[place].epoch == epoch,
                !self.jobs[place].state.isTerminal
            else { return .refused }
            self.end(place, as: state, detail: detail, at: index)
            return .done(id)
        case .commit(let id, let epoch, let outputs):
            guard let place = self.place(id, runningIn: epoch) else { return .refused }
            for output in outputs { self.jobs[place].add(output: output) }
            return .done(id)
        case .checkpoint(let id, let epoch, let checkpoint):
            guard let place = self.place(id, runningIn: epoch), self.jobs[place].add(checkpoint) else {
                return .refused
            }
            if self.jobs[place].isRetrying { self.jobs[place].detail = "" }
            // The job's output becomes visible now, so the predecessor can no longer resume.
            self.confirm(place)
            return .done(id)
        case .confirm(let id, let epoch):
            guard let place = self.place(id, runningIn: epoch) else { return .refused }
            self.confirm(place)
            return .done(id)
        case .manage(let id, let epoch, let manager):
            guard let place = self.place(id, runningIn: epoch) else { return .refused }
            self.jobs[place].manager = manager
            return .done(id)
        case .place(let id, let epoch, let workers, let sites):
            guard let place = self.place(id, runningIn: epoch) else { return .refused }
            self.jobs[place].workers = workers
            self.jobs[place].sites = sites
            return .done(id)
        case .restart(let id, let epoch, let restart):
            guard let place = self.place(id, runningIn: epoch) else { return .refused }
            self.jobs[place].add(restart)
            return .done(id)
        case .drain(let node, let isDrained): return self.drain(node, isDrained)
        case .cancel(let id): return self.cancel(id, at: index)
        case .view(let id, let change): return self.change(view: id, change, at: index)
        }
    }

    private mutating func drain(_ node: UInt32, _ isDrained: Bool) -> JobOutcome {
        if isDrained { self.drained.insert(node) } else { self.drained.remove(node) }
        return .done(UInt64(node))
    }

    private mutating func cancel(_ id: UInt64, at index: UInt64) -> JobOutcome {
        guard let place = self.place(id), !self.jobs[place].program.isView else { return .refused }
        guard !self.jobs[place].state.isTerminal else { return .done(id) }
        self.jobs[place].isCancelRequested = true
        // If the job has an active run, that run reports the job's end once it has stopped.
        if self.isIdle(place) { self.end(place, as: .cancelled, detail: self.jobs[place].detail, at: index) }
        return .done(id)
    }

    private func place(_ id: UInt64, runningIn epoch: UInt64) -> Int? {
        self.place(id).flatMap { self.jobs[$0].epoch == epoch && self.jobs[$0].state == .running ? $0 : nil }
    }

    /// Returns the active job that resumes from job `id`.
    ///
    /// There is at most one, because two such jobs would write the same output.
    package func successor(of id: UInt64) -> UInt64? {
        self.jobs.first { $0.program.predecessor == id && !$0.state.isTerminal }?.id
    }

    /// Returns the index of a job.
    ///
    /// It uses binary search because clients that wait for a job look it up on every change.
    func place(_ id: UInt64) -> Int? {
        var (start, end) = (0, self.jobs.count)
        while start < end {
            let middle = (start + end) / 2
            if self.jobs[middle].id < id { start = middle + 1 } else { end = middle }
        }
        return start < self.jobs.count && self.jobs[start].id == id ? start : nil
    }

    func job(withKey key: IdempotencyKey?) -> Job? { key.flatMap { key in self.jobs.first { $0.program.key == key } } }

    /// Evicts the oldest ended job if the catalog is full, except for the jobs that hold the rows of views.
    ///
    /// Returns false if it is full and no job has ended.
    mutating func makeCapacity() -> Bool {
        guard self.jobs.count >= Self.jobsLimit else { return true }
        guard let oldest = self.jobs.firstIndex(where: { $0.state.isTerminal && !$0.program.holdsView }) else {
            return false
        }
        self.jobs.remove(at: oldest)
        return true
    }

    mutating func submit(_ program: JobSubmission, at index: UInt64) -> JobOutcome {
        if let known = self.job(withKey: program.key) { return .done(known.id) }
        var checkpoints: [StreamCheckpoint] = []
        if program.predecessor != 0 {
            guard let predecessor = self[program.predecessor], predecessor.state.isTerminal,
                self.successor(of: predecessor.id) == nil, !predecessor.program.isView
            else { return .refused }
            checkpoints = predecessor.checkpoints
        }
        guard self.makeCapacity() else { return .refused }
        var job = Job(id: index, program: program)
        job.checkpoints = checkpoints
        self.jobs.append(job)
        return .done(index)
    }

    // MARK: Queries

    /// Returns the job whose ID is in the query.
    ///
    /// An empty query returns all jobs, without their program source.
    package func reply(_ query: [UInt8]) -> [UInt8] {
        if query == Self.generationsQuery { return self.generationsReply }
        var reader = ByteReader(query[...])
        var writer = ByteWriter()
        if let id = reader.read(UInt64.self) {
            self[id]?.append(to: &writer)
            return writer.bytes
        }
        for var job in self.jobs {
            job.program.source = []
            job.append(to: &writer)
        }
        return writer.bytes
    }

    package static func query(_ id: UInt64) -> [UInt8] {
        var writer = ByteWriter()
        writer.append(id)
        return writer.bytes
    }

    /// Decodes the jobs in a query response, or returns nil if the response is malformed.
    package static func jobs(from reply: [UInt8]) -> [Job]? {
        var reader = ByteReader(reply[...])
        var jobs: [Job] = []
        while reader.count > 0 {
            guard let job = Job(&reader) else { return nil }
            jobs.append(job)
        }
        return jobs
    }

    // MARK: Snapshots

    /// Returns one part of a snapshot.
    ///
    /// Each part holds one job. If nodes are drained, a last part lists them after the job ID 0.
    package func part(_ number: Int) -> [UInt8]? {
        var writer = ByteWriter()
        if number == self.jobs.count, !self.drained.isEmpty {
            writer.append(0 as UInt64)
            for node in self.drained.sorted() { writer.append(node) }
            return writer.bytes
        }
        guard self.jobs.indices.contains(number) else { return nil }
        self.jobs[number].append(to: &writer)
        return writer.bytes
    }

    package mutating func restore(_ part: ArraySlice<UInt8>) -> Bool {
        var reader = ByteReader(part)
        if reader.read(UInt64.self) == 0 {
            while let node = reader.read(UInt32.self) { self.drained.insert(node) }
            return reader.count == 0 && !self.drained.isEmpty
        }
        reader = ByteReader(part)
        guard let job = Job(&reader), reader.count == 0, self.jobs.last.map({ $0.id < job.id }) ?? true else {
            return false
        }
        self.jobs.append(job)
        return true
    }
}

extension JobCatalog.Job {
    fileprivate func append(to writer: inout ByteWriter) {
        writer.append(self.id)
        self.program.append(to: &writer)
        writer.append(self.state.rawValue)
        writer.append(self.epoch)
        writer.append(self.runCount)
        writer.append(self.isCancelRequested ? 1 : 0 as UInt8)
        writer.append(counted: self.detail.utf8)
        writer.append(UInt32(self.checkpoints.count))
        for checkpoint in self.checkpoints { checkpoint.append(to: &writer) }
    }

    /// Records a checkpoint, replacing the stream's previous one.
    ///
    /// Returns false if the checkpoint is older than the recorded one or there are too many streams. A duplicate is
    /// accepted, because the proposer may have missed the acknowledgement.
    fileprivate mutating func add(_ checkpoint: StreamCheckpoint) -> Bool {
        let place = self.checkpoints.firstIndex { $0.stream >= checkpoint.stream } ?? self.checkpoints.count
        if place < self.checkpoints.count, self.checkpoints[place].stream == checkpoint.stream {
            guard self.checkpoints[place].number < checkpoint.number else {
                return self.checkpoints[place] == checkpoint
            }
            self.checkpoints[place] = checkpoint
        } else {
            guard self.checkpoints.count < JobCatalog.streamsLimit else { return false }
            self.checkpoints.insert(checkpoint, at: place)
        }
        return true
    }

    fileprivate init?(_ reader: inout ByteReader) {
        guard let id = reader.read(UInt64.self), let program = JobSubmission(&reader),
            let state = reader.read(UInt8.self).flatMap({ State(rawValue: $0) }), let epoch = reader.read(UInt64.self),
            let runCount = reader.read(UInt32.self), let isCancelRequested = reader.read(UInt8.self),
            let detail = reader.readText(limit: JobCatalog.detailBytesLimit), let count = reader.read(UInt32.self),
            count <= JobCatalog.streamsLimit
        else { return nil }
        self.init(id: id, program: program)
        for _ in 0..<count {
            guard let checkpoint = StreamCheckpoint(&reader) else { return nil }
            self.checkpoints.append(checkpoint)
        }
        self.state = state
        self.epoch = epoch
        self.runCount = runCount
        self.isCancelRequested = isCancelRequested == 1
        self.detail = detail
    }
}
