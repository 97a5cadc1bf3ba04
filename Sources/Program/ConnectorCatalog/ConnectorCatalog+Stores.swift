package import ConnectorKit
internal import Locks
package import ObjectStorage
internal import RemoteStorage
internal import PythonConnector

extension ConnectorCatalog {
    package typealias StoresFactory = @Sendable (ConnectorContext) -> any ObjectStores

    /// The factory is wrapped, because a function that is stored directly in a mutex gains a thunk with each access.
    private struct Substitute {
        let make: StoresFactory
    }

    private static let substitute = Mutex<Substitute?>(nil)

    /// Replaces the object stores of all programs and backups in this process.
    ///
    /// Call it before the first command runs.
    package static func substituteStores(_ make: @escaping StoresFactory) {
        self.substitute.withLock { $0 = Substitute(make: make) }
    }

    static func makeStores(_ context: ConnectorContext) -> any ObjectStores {
        self.substitute.withLock { $0 }?.make(context) ?? FileSystemStores(adding: RemoteStores(context), context)
    }

    /// The object stores that the connectors use.
    package var stores: any ObjectStores {
        self.objectStores ?? Self.makeStores(ConnectorContext(defaults: [:], isForSubmittedProgram: false))
    }

    /// Returns stores that use the credentials of this process without restriction, for URLs that its operator chose.
    package static func operatorStores(defaults: [String: String] = [:]) -> any ObjectStores {
        Self.makeStores(ConnectorContext(defaults: defaults))
    }

    /// Hides a node's credential files from programs, and sets whether they may use the credentials.
    ///
    /// Call it before other threads start, because it changes the environment that workers inherit.
    package static func protectCredentials(lending: Bool) { RemoteStores.protectCredentials(lending: lending) }
}
