internal import ConnectorKit
internal import JobsCore
internal import Storage
internal import Synchronization
internal import WorkerService

/// The texts of warnings that several targets issue.
package enum JobWarning {
    package static func notOverwritten(_ table: String) -> String {
        "--overwrite replaces only files, so the table \(table) keeps its rows; to replace them, empty it first"
    }
}

/// The checks of the databases that a stream reads and writes.
extension StreamRunner {
    private var fingerprintedSources: [(owner: String, source: any TransactionalSource)] {
        self.transactionalGroups.compactMap {
            self.job.endpoints.sources.parts[$0[0]].source.capabilities.transactions
        }
        .map { (CheckpointManifest.catalogPrefix + $0.group, $0) }
    }

    var catalogFingerprints: [String: [String: UInt64]] {
        Dictionary(self.fingerprintedSources.map { ($0.owner, $0.source.fingerprint) }) { $1 }
    }

    func watchCatalogs() {
        for (owner, source) in self.fingerprintedSources {
            let stored = self.recovery.start.state?.manifest.fingerprints?[owner] ?? [:]
            source.compare(with: stored) { [warnings = self.job.warnings] in warnings.report(missedChange: $0) }
        }
    }

    func warnOfConstraints() throws(ConnectorError) {
        let sinks = self.job.endpoints.sinks.compactMap { $0.sink.capabilities.constraints }
        for sink in sinks {
            let warnings = try self.job.waiting(for: sink.summary) { () throws(ConnectorError) in
                try sink.warnings(among: sinks)
            }
            for warning in warnings { self.job.warnings.report(HealthWarning(.output, .problem, warning)) }
        }
    }
}
