package import Columns
internal import Platform
package import QueryExecution
internal import Storage
internal import Synchronization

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
    /// The reasons why the outcome is undecided.
    package var reasons: [String] = []
}

/// A backend that verifies streams instead of running them, by comparing their sinks with a recomputation.
package final class StreamVerifier: StreamBackend {
    /// The verdicts on the sinks of one stream.
    package struct Report: Sendable {
        package let checkpoint: Int64
        package let verdicts: [SinkVerdict]
    }

    /// The maximum number of attempts to read the sinks between two checkpoints.
    private static let attemptLimit = 5
    private static let pauseMilliseconds: Int64 = 200

    private let directory: String
    private let options: QueryOptions
    private let results = Mutex<[Report]>([])

    /// Creates a verifier for the checkpoints in a state directory or a savepoint.
    package init(directory: String, options: QueryOptions) {
        self.directory = directory
        self.options = options
    }

    /// The report of each stream that has been planned.
    package var reports: [Report] { self.results.withLock { $0 } }

    package func plan(_ draft: StreamDraft) throws(QueryError) -> any PlannedStream {
        let planned = try PlannedStreamQuery(draft)
        var attempt = 1
        while true {
            let (store, manifest) = try self.newestCheckpoint(of: draft.name)
            let run = Verification(draft, planned.lowered, manifest, store, options: self.options)
            // The sinks are read first, because only they can change when the job takes another checkpoint.
            var sinks = run.readSinks()
            let hasAdvanced = try self.newestCheckpoint(of: draft.name).manifest.number != manifest.number
            if hasAdvanced || sinks.contains(where: \.isUndelivered), attempt < Self.attemptLimit {
                attempt += 1
                Wakeup().wait(milliseconds: Self.pauseMilliseconds)
                continue
            }
            if hasAdvanced {
                let reason = "the job took another checkpoint while the sinks were read; stop the job, and try again"
                sinks = sinks.map { _ in .failure(.undecided(reason)) }
            }
            let report = Report(checkpoint: manifest.number, verdicts: run.compare(sinks))
            self.results.withLock { $0.append(report) }
            return planned
        }
    }

    private func newestCheckpoint(
        of name: String
    ) throws(QueryError) -> (store: DiskCheckpointStore, manifest: CheckpointManifest) {
        var places: [(directory: String, number: Int64?)] = [("\(self.directory)/\(name)", nil), (self.directory, nil)]
        if let last = self.directory.split(separator: "/").last, last.hasPrefix("checkpoint-") {
            places.append(("\(self.directory)/..", Int64(last.dropFirst("checkpoint-".count)) ?? 0))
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
                let message = "the checkpoint in '\(self.directory)' belongs to the stream '\(manifest.job)'"
                throw QueryError("no-checkpoint", message, help: "a stream is named after its file")
            }
            return (store, manifest)
        }
        let message = "there is no checkpoint of the stream '\(name)' in '\(self.directory)'"
        throw QueryError("no-checkpoint", message, help: "pass the directory that was given to weir run as --state")
    }
}

extension Result where Failure == QueryError {
    fileprivate var isUndelivered: Bool {
        if case .failure(let error) = self { error == Verification.undelivered } else { false }
    }
}
