package import BackupStorage
package import ConnectorKit
package import FluentSyntax
package import JobManagement
import JobsCore
package import ObjectStorage

/// The connectors that this binary offers to programs.
package struct RuntimeConfiguration: Sendable {
    /// A function that returns the connectors, configured with a program's parameters.
    package var connectors: @Sendable (_ parameters: [String: String]) -> any ConnectorResolver
    package var checking: any ConnectorChecking & Sendable

    /// Whether a service without `:tls` may listen on non-loopback interfaces.
    package var allowsInsecureServices = false

    /// The node's backup settings, or nil if it takes no backups.
    package var backups: BackupSettings?

    /// The settings of the node's SQL process, or nil if this executable cannot run one.
    package var sql: SQLSettings?

    package init(
        connectors: @escaping @Sendable ([String: String]) -> any ConnectorResolver,
        checking: any ConnectorChecking & Sendable
    ) {
        self.connectors = connectors
        self.checking = checking
    }

    /// Returns a copy whose connectors read the files of all nodes.
    package func readingFiles(through link: JobsLink, for use: ClusterFiles.Use) -> RuntimeConfiguration {
        var copy = self
        copy.connectors = { parameters in
            ClusterFiles(link, for: use, parameters: parameters).connecting { self.connectors(parameters) }
        }
        return copy
    }

    /// Opens a folder of savepoints with the node's credentials if it is among the backups, or else with a job's.
    package func folder(
        _ url: ObjectURL,
        parameters: [String: String],
        isCancelled: @escaping @Sendable () -> Bool
    ) throws -> BackupFolder {
        let own = self.backups.flatMap { $0.location.encloses(url) ? $0.stores : nil }
        guard let stores = own ?? self.connectors(parameters).objectStores else {
            throw BackupError("this build cannot access buckets")
        }
        return try BackupFolder(url, in: stores, isCancelled: isCancelled)
    }
}
