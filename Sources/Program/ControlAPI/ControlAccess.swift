package import APIClient
import FoundationEssentials
import HummingbirdCore
import NIOCore
import SecureChannels

/// Who may use the HTTP interface of a node, and how it is secured.
package struct ControlAccess: Sendable {
    /// PEM files with the certificate chain and the private key of the server; nil: HTTP without TLS.
    package var certificate: (chain: String, key: String)?

    /// Those that may come as `Authorization: Bearer …`; nil: everybody may do everything.
    private(set) var tokens: AccessTokens?
    private var tokensPath: String?

    /// Names by which people reach it beside that where it listens, each perhaps with a port: that of a proxy, for example.
    package var hosts: [String] = []

    /// Takes what was changed by whom, and who was refused.
    package var log: @Sendable (String) -> Void = { _ in }

    package init() {}

    /// Reads tokens from a file.
    package mutating func readTokens(_ path: String) throws(ControlAccessError) {
        self.tokens = try AccessTokens(reading: path)
        self.tokensPath = path
    }

    /// What whoever starts the node should mend: files with secrets that everybody on this machine can read.
    package var warnings: [String] {
        [self.certificate?.key, self.tokensPath].compactMap(\.self).filter { Self.isOpen($0) }.map { path in
            "everybody on this machine can read the secrets in '\(path)': take that from others, with chmod o= '\(path)'"
        } + (self.tokens?.warnings ?? [])
    }

    private static func isOpen(_ path: String) -> Bool {
        // What can't be read is said elsewhere.
        let attributes = try? FileManager.default.attributesOfItem(atPath: path)
        return (attributes?[.posixPermissions] as? Int).map { $0 & 0o004 != 0 } ?? false
    }

    /// How connections are taken; `keys` serves plain requests for keys of maps.
    func makeServer(_ connections: OpenConnections, keys: KeyService) throws(ControlAccessError) -> HTTPServerBuilder {
        let tls = try self.makeTLSContext()
        return HTTPServerBuilder { responder in
            // What is idle is known to who sees all requests.
            let channel = HTTP1Channel(responder: responder, configuration: .init(idleTimeout: nil))
            return ServedChannel(ReceivingChannel(base: channel, keys: keys, tls: tls), in: connections)
        }
    }

    private func makeTLSContext() throws(ControlAccessError) -> TLSContext? {
        guard let (chain, key) = self.certificate else { return nil }
        do {
            return try .server(chainPath: chain, keyPath: key)
        } catch {
            throw ControlAccessError(
                reason:
                    "can't serve HTTPS with the certificate in '\(chain)' and the key in '\(key)': \(error); both must be PEM "
                    + "files"
            )
        }
    }
}
