package import Columns
internal import CoreTypes
internal import Environment
internal import Locks
internal import Platform
package import QueryExecution
internal import Storage
internal import WorkerService

/// The result of comparing one sink with a recomputation of its query.
package struct SinkVerdict: Sendable {
    package enum Outcome: String, Sendable {
        case equal
        case different
        case undecided
    }

    package let sink: String
    package var outcome = Outcome.undecided
    package var expectedCount: Int64 = 0
    package var missingCount: Int64 = 0
    package var unexpectedCount: Int64 = 0
    /// The first rows that differ, as text that may contain control characters.
    package var rows: [String] = []
    /// The reasons why the comparison is inconclusive.
    package var reasons: [String] = []
}

/// A checkpoint up to which a stream is verified.
struct VerifiedCheckpoint {
    enum Origin {
        case stateDirectory
        /// An exported copy of a checkpoint, which may be far behind the job's current position.
        case savepoint
        case cluster
    }

    var manifest: CheckpointManifest
    /// The number of the last checkpoint delivered to each sink.
    let delivered: [String: Int64]
    let origin: Origin

    /// The blobs of the checkpoint, or nil if they are on the nodes of a cluster.
    var store: DiskCheckpointStore?

    /// The temporary directory of ``store``, if the kept output has been copied from a cluster.
    var scratch: (any ScratchDirectory)?

    /// The reason why that copy has failed.
    var fetchProblem = ""

    /// Returns whether the sinks have the same rows after both checkpoints.
    fileprivate func hasOutput(of other: Self) -> Bool {
        let counts = [self, other].map { $0.manifest.keptOutput.reduce(0) { $0 + $1.count } }
        return self.positions == other.positions && counts[0] == counts[1]
    }

    /// The read positions up to which the checkpoint covers the input.
    private var positions: [String: Int64] {
        Dictionary(self.manifest.splits.map { ($0.name, $0.position) }, uniquingKeysWith: max)
    }
}

/// A backend that verifies streams instead of running them, by comparing their sinks with a recomputation.
package final class StreamVerifier: StreamBackend {
    /// The verification results for one stream's sinks.
    package struct Report: Sendable {
        package let checkpoint: Int64
        package let verdicts: [SinkVerdict]
    }

    /// The maximum number of attempts to read the sinks, which are retried if a new checkpoint intervenes.
    private static let attemptLimit = 8
    private static let pauseMilliseconds: Int64 = 200
    private static let holdLimit: Int64 = 10_000

    /// The size of the parts in which a blob is fetched.
    private static let partBytes = 4 << 20

    /// A function that returns the newest checkpoint of the named stream.
    let newestCheckpoint: @Sendable (String) throws(QueryError) -> VerifiedCheckpoint
    let fetchBlob: (@Sendable (_ file: String, _ range: Range<Int>) throws -> [UInt8])?
    let options: QueryOptions

    /// Asks the cluster to keep the next checkpoint of the job for some time.
    private let hold: @Sendable (_ milliseconds: UInt32) -> Void
    let results = Mutex<[Report]>([])

    /// Creates a verifier for the checkpoints in a state directory or a savepoint.
    package init(directory: String, options: QueryOptions) {
        self.newestCheckpoint = { name throws(QueryError) in try Self.checkpoint(of: name, in: directory) }
        self.fetchBlob = nil
        self.hold = { _ in }
        self.options = options
    }

    /// Creates a verifier for a job on a cluster, using `fetch` to retrieve a stream's newest checkpoint.
    package init(
        options: QueryOptions,
        fetchBlob: (@Sendable (_ file: String, _ range: Range<Int>) throws -> [UInt8])? = nil,
        hold: @escaping @Sendable (_ milliseconds: UInt32) -> Void,
        fetch: @escaping @Sendable (String) throws -> (manifest: String, delivered: [String: Int64])
    ) {
        self.fetchBlob = fetchBlob
        self.hold = hold
        self.newestCheckpoint = { name throws(QueryError) in
            do {
                let (text, delivered) = try fetch(name)
                let manifest = try CheckpointManifest(parsing: Array(text.utf8))
                return VerifiedCheckpoint(manifest: manifest, delivered: delivered, origin: .cluster)
            } catch {
                throw QueryError("no-checkpoint", "\(error)")
            }
        }
        self.options = options
    }

    /// The verification report for each stream that has been planned.
    package var reports: [Report] { self.results.withLock { $0 } }

    package func plan(_ draft: StreamDraft) throws(QueryError) -> any PlannedStream {
        let planned = try PlannedStreamQuery(draft)
        guard !planned.followsClock else {
            var verdict = SinkVerdict(sink: draft.outputs[0].name)
            verdict.reasons = ["its rows depend on the current time"]
            let report = Report(checkpoint: try self.newestCheckpoint(draft.name).manifest.number, verdicts: [verdict])
            self.results.withLock { $0.append(report) }
            return planned
        }
        guard draft.view == nil else {
            try self.verify(view: draft, planned.lowered)
            return planned
        }
        var (attempt, hold) = (1, Int64(0))
        while true {
            let began = SystemMonotonicClock().milliseconds
            let newest = try self.newestCheckpoint(draft.name)
            var checkpoint = newest
            do { checkpoint = try self.fetchingKeptOutput(of: newest) } catch { checkpoint.fetchProblem = "\(error)" }
            let run = Verification(draft, planned.lowered, checkpoint, options: self.options)
            // The sinks are read first, because only they can change when the job takes another checkpoint.
            var sinks = run.readSinks()
            let next = try self.newestCheckpoint(draft.name)
            let hasAdvanced = !next.hasOutput(of: checkpoint)
            // Even a checkpoint without new input replaces the files of the kept output.
            let mayBeRemoved =
                next.manifest.number != checkpoint.manifest.number && !checkpoint.manifest.keptOutput.isEmpty
                && sinks.contains { (try? $0.get()) == nil }
            if hasAdvanced || mayBeRemoved || sinks.contains(where: \.isUndelivered), attempt < Self.attemptLimit {
                attempt += 1
                // A stream that delivers promptly would advance during every attempt, so it waits for about two.
                if hasAdvanced || mayBeRemoved {
                    let needed = SystemMonotonicClock().milliseconds - began + Self.pauseMilliseconds
                    hold = min(2 * max(hold, needed), Self.holdLimit)
                    if let store = newest.store {
                        store.requestHold(milliseconds: UInt32(hold))
                    } else {
                        self.hold(UInt32(hold))
                    }
                }
                Wakeup().wait(milliseconds: Self.pauseMilliseconds)
                continue
            }
            if hasAdvanced {
                let reason = "the job processed more input while the sinks were being read; stop the job, and try again"
                sinks = sinks.map { _ in .failure(.undecided(reason)) }
            }
            let report = Report(checkpoint: checkpoint.manifest.number, verdicts: run.compare(sinks))
            self.results.withLock { $0.append(report) }
            return planned
        }
    }

    /// Copies the kept output of a cluster's checkpoint to this machine, before the next checkpoint removes it.
    private func fetchingKeptOutput(of checkpoint: VerifiedCheckpoint) throws -> VerifiedCheckpoint {
        guard let fetchBlob, !checkpoint.manifest.keptOutput.isEmpty else { return checkpoint }
        let scratch = try LocalScratchSpace().makeDirectory(in: self.options.spillDirectory)
        try LocalDisk().createDirectory("\(scratch.path)/blobs")
        var copy = checkpoint
        (copy.scratch, copy.store) = (scratch, DiskCheckpointStore(disk: LocalDisk(), directory: scratch.path))
        copy.manifest.isSavepoint = false
        var fetched: Set<String> = []
        for (index, blob) in checkpoint.manifest.blobs.enumerated() where blob.owner.isKeptOutput {
            guard !blob.file.utf8.contains(UInt8(ascii: "/")) else {
                throw CheckpointError.state("a blob has an invalid name")
            }
            copy.manifest.blobs[index].share = nil
            guard fetched.insert(blob.file).inserted else { continue }
            let (file, size) = (
                try LocalDisk().createFile("\(scratch.path)/blobs/\(blob.file)"), Int(blob.storedByteCount)
            )
            for start in stride(from: 0, to: size, by: Self.partBytes) {
                try file.append(fetchBlob(blob.file, start..<min(start + Self.partBytes, size)))
            }
        }
        return copy
    }

    /// Returns the newest checkpoint of a stream in a state directory or a savepoint.
    private static func checkpoint(of name: String, in directory: String) throws(QueryError) -> VerifiedCheckpoint {
        var places: [(directory: String, number: Int64?)] = [("\(directory)/\(name)", nil), (directory, nil)]
        if let last = directory.split(separator: "/").last, last.hasPrefix("checkpoint-") {
            places.append(("\(directory)/..", Int64(last.dropFirst("checkpoint-".count)) ?? 0))
        }
        for place in places {
            let store = DiskCheckpointStore(disk: LocalDisk(), directory: place.directory)
            let manifest: CheckpointManifest
            do throws(CheckpointError) {
                let newest = try store.list().numbers.last
                guard let number = place.number ?? newest else { continue }
                manifest = try store.manifest(number)
            } catch {
                throw QueryError("no-checkpoint", "cannot read the checkpoint in '\(place.directory)': \(error)")
            }
            guard manifest.job == name else {
                let message = "the checkpoint in '\(directory)' belongs to the stream '\(manifest.job)'"
                throw QueryError("no-checkpoint", message, help: "a stream is named after its file")
            }
            let delivered = manifest.deliveries.map { ($0.sink, (try? store.deliveredCheckpoint(of: $0.sink)) ?? 0) }
            // A stopped job leaves a savepoint in its own state directory too, but that directory has a status file.
            let isCopy = manifest.isSavepoint && (try? LocalDisk().list(store.directory))?.contains("status") != true
            return VerifiedCheckpoint(
                manifest: manifest,
                delivered: Dictionary(delivered, uniquingKeysWith: max),
                origin: isCopy ? .savepoint : .stateDirectory,
                store: store
            )
        }
        let message = "there is no checkpoint of the stream '\(name)' in '\(directory)'"
        throw QueryError("no-checkpoint", message, help: "pass the directory that was given to weir run as --state")
    }
}

extension Result where Failure == QueryError {
    fileprivate var isUndelivered: Bool {
        if case .failure(let error) = self { error == Verification.undelivered } else { false }
    }
}
