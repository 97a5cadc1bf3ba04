package import APIClient
import FoundationEssentials
import HummingbirdCore
import NIOCore
package import Platform
import SecureChannels

/// The authentication and TLS settings of a node's HTTP API.
package struct ControlAccess: Sendable {
    /// The PEM files with the server's certificate chain and private key, or nil for HTTP without TLS.
    package var certificate: (chain: String, key: String)?

    /// The tokens accepted in `Authorization: Bearer …`, or nil if all requests are allowed.
    private(set) var tokens: AccessTokens?
    private var tokensPath: String?

    /// The only users whose requests are served, or nil if the user of a connection does not matter.
    package var localUsers: LocalUsers?

    /// Additional host names by which users reach the node, such as that of a proxy, each with an optional port.
    package var hosts: [String] = []

    /// A function that receives the audit lines about changes and rejected requests.
    package var log: @Sendable (String) -> Void = { _ in }

    package init() {}

    /// Reads tokens from a file.
    package mutating func readTokens(_ path: String) throws(ControlAccessError) {
        self.tokens = try AccessTokens(reading: path)
        self.tokensPath = path
    }

    /// Warnings for the operator, for example about secret files that are world-readable.
    package var warnings: [String] {
        [self.certificate?.key, self.tokensPath].compactMap(\.self).filter { Self.isOpen($0) }.map { path in
            "every user of this machine can read the secrets in '\(path)'; restrict access with chmod o= '\(path)'"
        }
    }

    private static func isOpen(_ path: String) -> Bool {
        // An unreadable file is reported elsewhere.
        let attributes = try? FileManager.default.attributesOfItem(atPath: path)
        return (attributes?[.posixPermissions] as? Int).map { $0 & 0o004 != 0 } ?? false
    }

    /// Creates the builder that configures the server's connections.
    ///
    /// `keys` serves simple key requests on the fast path.
    func makeServer(
        _ connections: OpenConnections,
        keys: KeyService
    ) throws(ControlAccessError)
        -> @Sendable (@escaping HTTPChannelHandler.Responder) -> ServedChannel<ReceivingChannel>
    {
        let (tls, users) = (try self.makeTLSContext(), self.localUsers)
        return { responder in
            // Idle timeouts are enforced by `RequestReception`, which sees all requests.
            let channel = HTTP1Channel(responder: responder, configuration: .init(idleTimeout: nil))
            return ServedChannel(ReceivingChannel(base: channel, keys: keys, tls: tls, users: users), in: connections)
        }
    }

    private func makeTLSContext() throws(ControlAccessError) -> TLSContext? {
        guard let (chain, key) = self.certificate else { return nil }
        do {
            return try .server(chainPath: chain, keyPath: key)
        } catch {
            throw ControlAccessError(
                reason:
                    "cannot serve HTTPS with the certificate in '\(chain)' and the key in '\(key)': \(error); both "
                    + "must be PEM files"
            )
        }
    }
}
