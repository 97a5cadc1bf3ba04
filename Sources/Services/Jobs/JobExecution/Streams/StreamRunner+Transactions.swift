internal import ConnectorKit
internal import CoreTypes
internal import Engine
internal import JobsCore
internal import Platform
internal import Storage
internal import WorkerService

/// The support for sources that read the transaction log of another system.
extension StreamRunner {
    /// Returns the identity under which other systems retain their logs, or nil if the stream needs none.
    func logOwner() throws(ConnectorError) -> String? {
        guard !self.transactionalGroups.isEmpty, let store = self.job.options.store else { return nil }
        // The name of a view's stream is unique, and identifies its slots when the view is dropped.
        if self.job.options.view != nil { return self.job.stream.name }
        do {
            return "\(self.deliveries.streamName)-\(try store.lineage { String(SystemEntropy().next(), radix: 36) })"
        } catch {
            throw ConnectorError(.external, retry: .never, "\(error)")
        }
    }

    /// Returns whether a checkpoint would publish the results of tables that count as empty until their snapshot.
    ///
    /// A barrier cannot divide a snapshot, so its first record is sufficient. The readers of a view wait for themselves.
    mutating func awaitsSnapshot() -> Bool {
        let sources: StreamSources = self.job.endpoints.sources
        guard !self.hasSeenSnapshot, self.job.options.view == nil,
            self.transactionalGroups.joined().count == sources.parts.count
        else { return false }
        self.hasSeenSnapshot =
            sources.hasReadSnapshot(at: self.recovery.splits.mapValues(\.position))
            || self.job.counters.inputRecords > 0
            || self.splitCount > 0 && self.job.counters.advance(ofSplits: self.splitCount) == .caughtUp
        return !self.hasSeenSnapshot
    }

    /// Releases the logs before the oldest retained checkpoint, because a restart may fall back to that checkpoint.
    func releaseLogs() {
        guard !self.transactionalGroups.isEmpty, let oldest = self.coordinator.oldest,
            let manifest = try? self.job.options.store?.manifest(oldest)
        else { return }
        let parts = Set(self.transactionalGroups.joined())
        let splits = manifest.splits.filter { self.knownSplits[$0.name].map { parts.contains($0.part) } ?? false }
        self.post(.release(Dictionary(splits.map { ($0.name, $0.position) }) { $1 }))
    }
}
