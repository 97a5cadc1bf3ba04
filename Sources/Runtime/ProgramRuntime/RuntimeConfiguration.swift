package import ConnectorKit
package import FluentSyntax
import JobsCore

/// The connectors that this binary offers to programs.
package struct RuntimeConfiguration: Sendable {
    /// A function that returns the connectors, configured with a program's parameters.
    package var connectors: @Sendable (_ parameters: [String: String]) -> any ConnectorResolver
    package var checking: any ConnectorChecking & Sendable

    /// Whether a service without `:tls` may listen on non-loopback interfaces.
    package var allowsInsecureServices = false

    package init(
        connectors: @escaping @Sendable ([String: String]) -> any ConnectorResolver,
        checking: any ConnectorChecking & Sendable
    ) {
        self.connectors = connectors
        self.checking = checking
    }
}
