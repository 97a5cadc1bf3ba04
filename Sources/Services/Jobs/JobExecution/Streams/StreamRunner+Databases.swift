internal import ConnectorKit
internal import Storage
internal import Synchronization
internal import TableKit
internal import WorkerService

/// The texts of warnings that several targets issue or recognise.
package enum JobWarning {
    /// The words that introduce a warning that `--quiet` does not suppress.
    package static let wrongResults = "the results may be wrong: "

    package static func notOverwritten(_ table: String) -> String {
        "--overwrite replaces only files, so the table \(table) keeps its rows; to replace them, empty it first"
    }
}

/// The checks of the databases that a stream reads and writes.
extension StreamRunner {
    private var fingerprintedSources: [(owner: String, source: any FingerprintedSource)] {
        self.transactionalGroups.compactMap {
            self.job.endpoints.sources.parts[$0[0]].source as? any FingerprintedSource
        }
        .map { (CheckpointManifest.catalogPrefix + $0.group, $0) }
    }

    var catalogFingerprints: [String: [String: UInt64]] {
        Dictionary(self.fingerprintedSources.map { ($0.owner, $0.source.fingerprint) }) { $1 }
    }

    func watchCatalogs() {
        for (owner, source) in self.fingerprintedSources {
            let stored = self.recovery.start.state?.manifest.fingerprints?[owner] ?? [:]
            source.compare(with: stored) { [weak job = self.job] change in
                job?.options.warn(JobWarning.wrongResults + change)
                job?.state.withLock {
                    ($0.changedDefinitions, $0.missedChange) = (JobWarning.wrongResults + change, change)
                }
            }
        }
    }

    func warnOfConstraints() throws(ConnectorError) {
        let sinks = self.job.endpoints.sinks.compactMap { $0.sink.remote as? any ConstrainedSink }
        let isNew = self.recovery.start.state == nil
        for sink in sinks {
            let warnings = try self.job.waiting(for: sink.summary) { () throws(ConnectorError) in
                try sink.warnings(among: sinks, isNewJob: isNew)
            }
            for warning in warnings {
                self.job.options.warn(warning)
                self.job.state.withLock { state in
                    state.changedDefinitions = state.changedDefinitions.map { "\($0); \(warning)" } ?? warning
                }
            }
        }
    }
}
