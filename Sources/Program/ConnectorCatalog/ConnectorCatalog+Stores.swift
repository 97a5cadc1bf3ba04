internal import ConnectorKit
package import ObjectStorage
internal import RemoteStorage

extension ConnectorCatalog {
    /// The object stores that the connectors use.
    package var stores: any ObjectStores {
        self.objectStores ?? RemoteStores(ConnectorContext(defaults: [:], isForSubmittedProgram: false))
    }

    /// Returns stores that use the credentials of this process without restriction, for URLs that its operator chose.
    package static func operatorStores(defaults: [String: String] = [:]) -> any ObjectStores {
        RemoteStores(ConnectorContext(defaults: defaults))
    }

    /// Hides a node's credential files from programs, and sets whether they may use the credentials.
    ///
    /// Call it before other threads start, because it changes the environment that workers inherit.
    package static func protectCredentials(lending: Bool) { RemoteStores.protectCredentials(lending: lending) }
}
