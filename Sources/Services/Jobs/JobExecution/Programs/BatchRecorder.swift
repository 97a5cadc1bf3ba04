package import ConnectorKit
package import CoreTypes
internal import Environment
package import JobsCore
internal import Locks
internal import Platform
internal import Storage

/// The access of a running program to its own entry in a cluster's job catalog.
package struct OwnJob: Sendable {
    package let read: @Sendable () throws(ConnectorError) -> JobCatalog.Job
    package let record: @Sendable (_ output: String) throws(ConnectorError) -> Void

    package init(
        read: @escaping @Sendable () throws(ConnectorError) -> JobCatalog.Job,
        record: @escaping @Sendable (String) throws(ConnectorError) -> Void
    ) {
        (self.read, self.record) = (read, record)
    }
}

/// The durable ``BatchLedger`` of a program, which is stored in the job catalog or in the state directory.
///
/// Isolation: any thread.
package final class BatchRecorder: Sendable {
    private struct State {
        var ledger = BatchLedger()
        var outputPrefix = "run-" + String(SystemEntropy().next(), radix: 36)
        var occurrences: [UInt64: Int] = [:]
        var skippedTickets: Set<String> = []
        var earlierTickets: Set<String> = []
        var hasState = false
        var wasFull: Bool = false
    }

    private static let fileName = "batch-jobs"
    private static let streamedPrefix = "stream:"

    private let options: StreamingOptions
    private let streams: [String]
    private let bytesLimit: Int
    private let state = Mutex(State())

    /// The lock that orders writes, which is separate so that a checkpoint never waits for one.
    private let writing = Mutex(())

    /// Creates the recorder of a program with the given streams, or returns nil if the program cannot resume.
    package init?(streams: [String], _ options: StreamingOptions, hasRounds: Bool = false) {
        // Every checkpoint of a stream includes the ledger.
        self.bytesLimit = hasRounds && streams.isEmpty ? BatchLedger.roundsBytesLimit : BatchLedger.bytesLimit
        self.streams = streams.filter { !$0.contains("/") && !["", ".", ".."].contains($0) }
        self.options = options
        let hasState = options.stateDirectory != nil || options.beginning != nil
        guard options.ownJob != nil || (hasState && !self.streams.isEmpty) else { return nil }
    }

    package var hasStreams: Bool { !self.streams.isEmpty }

    package var ledger: BatchLedger { self.state.withLock { $0.ledger } }

    /// Whether no further jobs are recorded.
    package var isFull: Bool { self.state.withLock { $0.ledger.byteCount } >= self.bytesLimit }

    /// Returns the short name by which the ledger refers to a canonical path.
    package static func name(ofDirectory path: String) -> String {
        String(CheckpointManifest.hash(path.utf8), radix: 36)
    }

    private var directories: [String] {
        self.options.stateDirectory.map { root in self.streams.map { "\(root)/\($0)" } } ?? []
    }

    /// Loads the ledger of earlier runs, and of the savepoint from which the program starts.
    package func open() throws(ConnectorError) {
        let hasCheckpoints = self.options.ownJob == nil ? try self.readFiles() : try self.readCatalog()
        defer {
            self.state.withLock {
                ($0.earlierTickets, $0.wasFull) = ($0.ledger.tickets, $0.ledger.byteCount >= self.bytesLimit)
            }
        }
        self.state.withLock { $0.hasState = hasCheckpoints || self.options.beginning != nil }
        guard !hasCheckpoints else { return }
        for manifest in try self.options.savepointManifests(of: self.streams) {
            for line in manifest.ledgerLines { try self.record(line) }
        }
    }

    /// Merges the lines in the job catalog, and returns whether the job has checkpoints.
    @discardableResult package func readCatalog() throws(ConnectorError) -> Bool {
        guard let job = try self.options.ownJob?.read() else { return false }
        self.merge(job.outputs)
        self.state.withLock { $0.outputPrefix = "job-\(job.id)-\(job.program.submittedAt ?? 0)" }
        return !job.checkpoints.isEmpty
    }

    private func readFiles() throws(ConnectorError) -> Bool {
        let stores = self.directories.map { DiskCheckpointStore(disk: LocalDisk(), directory: $0) }
        let newest = stores.map { (try? $0.list())?.numbers.last }
        let hasCheckpoints = newest.contains { $0 != nil }
        for (store, number) in zip(stores, newest) {
            let path = "\(store.directory)/\(Self.fileName)"
            guard self.options.resumes || hasCheckpoints else {
                try? LocalDisk().remove(path)
                continue
            }
            do {
                if let bytes = try WholeFile.read(path, byteLimit: CheckpointManifest.byteLimit) {
                    self.merge(String(decoding: bytes, as: UTF8.self).split(separator: "\n").map { String($0) })
                } else if let number, let manifest = try? store.manifest(number) {
                    self.merge(manifest.ledgerLines)
                }
            } catch {
                throw ConnectorError(.external, retry: .never, "\(error)")
            }
        }
        return hasCheckpoints
    }

    private func merge(_ lines: [String]) { self.state.withLock { for line in lines { $0.ledger.add(line) } } }

    fileprivate func record(_ line: String) throws(ConnectorError) {
        try self.writing.withLock { _ throws(ConnectorError) in
            let lines = self.ledger.lines
            guard !lines.contains(line) else { return }
            if let job = self.options.ownJob { try job.record(line) } else { try self.writeFiles(lines + [line]) }
            self.merge([line])
        }
    }

    private func writeFiles(_ lines: [String]) throws(ConnectorError) {
        do {
            for directory in self.directories {
                try LocalDisk().createDirectory(directory)
                try WholeFile.write(Array(lines.joined(separator: "\n").utf8), to: "\(directory)/\(Self.fileName)")
            }
            if let root = self.options.stateDirectory { try LocalDisk().synchronizeDirectory(root) }
        } catch {
            throw ConnectorError(.external, retry: .never, "\(error)")
        }
    }

    // MARK: Jobs

    /// Returns the key of the next job with the given identity, which is the same in every run.
    package func nextKey(_ identity: [String]) -> String {
        let hash = CheckpointManifest.hash(identity.joined(separator: "\0").utf8)
        return self.state.withLock { state in
            state.occurrences[hash, default: 0] += 1
            return "\(String(hash, radix: 36))-\(state.occurrences[hash, default: 0])"
        }
    }

    /// Notes that a finished job is not repeated, and returns its summary.
    package func skip(_ entry: BatchLedger.Entry, id: JobID, name: String, output: String) -> JobSummary {
        self.state.withLock { $0.skippedTickets.formUnion(entry.tickets) }
        let counts = (entry.counts ?? []) + [0, 0, 0]
        return JobSummary(
            id: id,
            name: name,
            state: .finished,
            failure: "",
            input: "",
            output: output,
            inputRecords: counts[0],
            outputRecords: counts[1],
            outputBytes: counts[2],
            counters: entry.counters,
            elapsed: .zero
        )
    }

    /// Records the input that a finished job reflects, so that a run after a later failure does not skip it.
    package func note(_ input: UpstreamInput, of key: String, after summary: JobSummary) {
        guard summary.state == .finished, input.total != nil, let known = self.ledger[key] else { return }
        var entry = BatchLedger.Entry(outputID: known.outputID)
        entry.upstream = input.total
        // Without the line, the next run only repeats the job.
        try? self.record(entry.line)
    }

    /// Records the statements that a stream runs, whose progress is in its checkpoints.
    package func noteStreamed(_ keys: [String]) throws(ConnectorError) {
        var entry = BatchLedger.Entry(outputID: Self.streamedPrefix)
        entry.keys = Set(keys.map { Self.streamedPrefix + $0 }.filter { self.ledger[$0] == nil })
        if !entry.keys.isEmpty, !self.isFull { try self.record(entry.line) }
    }

    /// Returns whether the state from which this run resumes may include the output of a statement.
    package func wasStreamed(_ key: String) -> Bool {
        self.state.withLock { $0.hasState && $0.ledger[Self.streamedPrefix + key] != nil }
    }

    /// Returns the reason why a job that adds to its output must not run, if an earlier run may have run it unrecorded.
    package func doubt(about key: String) -> String? {
        guard !self.options.allowsDuplicates, self.state.withLock({ $0.wasFull && $0.ledger[key] == nil })
        else { return nil }
        return "may have finished in an earlier run, which had too many batch jobs to record; remove the finished jobs "
            + "from the program, or pass --allow-duplicates to run it"
    }

    /// The tickets that earlier runs have recorded.
    package var earlierTickets: Set<String> { self.state.withLock { $0.earlierTickets } }

    /// The tickets of skipped jobs, whose output no other job may treat as a leftover.
    package var skippedTickets: Set<String> { self.state.withLock { $0.skippedTickets } }

    /// Prepares to record a job, or returns nil if the ledger is full.
    package func attempt(
        _ keys: [String],
        outputID: String?,
        warn: @escaping @Sendable (String) -> Void
    ) -> BatchAttempt? {
        let (ledger, prefix) = self.state.withLock { ($0.ledger, $0.outputPrefix) }
        guard let key = keys.first, !self.isFull || ledger[key] != nil else { return nil }
        var entry = BatchLedger.Entry(outputID: ledger.outputID(of: key, proposing: outputID ?? "\(prefix)-\(key)"))
        entry.keys = Set(keys)
        return BatchAttempt(entry: entry, earlier: ledger[key], recorder: self, warn: warn)
    }
}

/// One run of a batch job, whose commit is recorded before it starts and after it has succeeded.
package struct BatchAttempt: Sendable {
    private static let bound = TaskLocal<BatchAttempt?>(wrappedValue: nil)

    /// The attempt whose job this thread is creating or running.
    package static var current: BatchAttempt? { self.bound.get() }

    package var entry: BatchLedger.Entry

    /// The canonical paths of the directories that the job writes.
    package var directories: [String] = []

    /// The record of the earlier runs, if one of them has started to commit.
    package let earlier: BatchLedger.Entry?
    fileprivate let recorder: BatchRecorder
    fileprivate let warn: @Sendable (String) -> Void

    /// Runs `body` with this attempt as the current one.
    package func run<Value, Failure: Error>(_ body: () throws(Failure) -> Value) throws(Failure) -> Value {
        try Self.bound.withValue(self) { Result<Value, Failure>(catching: body) }.get()
    }

    func willCommit(tickets: [String]) throws(ConnectorError) {
        var entry = self.entry
        entry.tickets = Set(tickets)
        let number: Int = self.recorder.ledger.lastCommit + 1
        for path in self.directories { entry.commits[BatchRecorder.name(ofDirectory: path)] = number...number }
        entry.overwrittenReaders.subtract(self.recorder.ledger.overwrittenReaders)
        try self.recorder.record(entry.line)
    }

    package func end(_ summary: JobSummary) {
        guard summary.state == .finished else { return }
        Failpoint.batchCommitted.reach()
        var entry = BatchLedger.Entry(outputID: self.entry.outputID)
        entry.counts = [summary.inputRecords, summary.outputRecords, summary.outputBytes]
        entry.counters = summary.counters
        do { try self.recorder.record(entry.line) } catch { self.warn("the job's end was not recorded: \(error)") }
    }
}
