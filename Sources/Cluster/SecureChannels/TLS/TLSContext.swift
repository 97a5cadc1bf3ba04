internal import CTLS
internal import Credentials
package import NIOCore

/// The settings and certificates of a TLS client or server.
///
/// SAFETY: OpenSSL lets threads share a context that is no longer modified.
@safe package final class TLSContext: @unchecked Sendable {
    enum Version: Int32 {
        case tls12 = 0x0303
        case tls13 = 0x0304
    }

    let pointer: OpaquePointer

    private init(isServer: Bool, from minimum: Version, through maximum: Version) throws(TLSError) {
        guard let pointer = unsafe weir_tls_context_new(isServer, minimum.rawValue, maximum.rawValue) else {
            throw .take()
        }
        unsafe self.pointer = pointer
    }

    deinit { unsafe weir_tls_context_free(self.pointer) }

    /// Creates the context of an HTTPS server from two PEM files.
    ///
    /// RFC 8996 forbids versions before TLS 1.2.
    package static func server(chainPath: String, keyPath: String) throws(TLSError) -> TLSContext {
        // OpenSSL would open the part before the zero byte, which is not the path that the caller has checked.
        guard !(chainPath + keyPath).utf8.contains(0) else {
            throw TLSError(kind: .other, description: "a path cannot contain a zero byte")
        }
        let context = try TLSContext(isServer: true, from: .tls12, through: .tls13)
        guard unsafe weir_tls_context_use_pem_files(context.pointer, chainPath, keyPath) else { throw .take() }
        return context
    }

    /// Creates the context of an HTTPS client.
    ///
    /// It trusts the certificate authorities in the given PEM file, or the system's authorities if `path` is nil.
    package static func client(trusting path: String?) throws(TLSError) -> TLSContext {
        let context = try TLSContext(isServer: false, from: .tls12, through: .tls13)
        guard unsafe weir_tls_context_trust(context.pointer, path) else { throw .take() }
        return context
    }

    /// Creates a context for connections between nodes.
    ///
    /// Each channel's verifier callback is responsible for checking the peer.
    static func node(
        isServer: Bool,
        _ credentials: NodeCredentials?,
        requiresCertificate: Bool = true,
        version: Version = .tls13
    ) throws(TLSError) -> TLSContext {
        let context = try TLSContext(isServer: isServer, from: version, through: version)
        guard unsafe weir_tls_context_verify_by_callback(context.pointer, requiresCertificate) else { throw .take() }
        guard let credentials else { return context }
        // A joining node recognises the cluster by the fingerprint of the authority's certificate.
        for der in [credentials.certificate.bytes, credentials.authority.bytes] {
            guard unsafe weir_tls_context_add_certificate(context.pointer, der, der.count) else { throw .take() }
        }
        let key = credentials.key.encoded
        guard unsafe weir_tls_context_use_key(context.pointer, key, key.count) else { throw .take() }
        return context
    }

    /// The hash of a server's certificate that binds a login to its connection, or nil if RFC 5929 defines none.
    package var channelBinding: [UInt8]? {
        var hash = [UInt8](repeating: 0, count: 64)
        let count = unsafe weir_tls_context_channel_binding(self.pointer, &hash)
        return count > 0 ? Array(hash.prefix(count)) : nil
    }

    /// Adds TLS to the end of the pipeline of an accepted HTTPS connection.
    package func secureServer(_ channel: any Channel) throws {
        try channel.pipeline.syncOperations.addHandler(TLSChannelCodec(try TLSConnection(self)))
    }

    /// Adds a TLS handler to the end of an HTTPS client's pipeline.
    ///
    /// The server's certificate must match `host`. A certificate for the address to which a name resolves is refused,
    /// because accepting it would mean trusting the DNS resolver (RFC 9110 §4.3.4).
    package func secureClient(_ channel: any Channel, host: String) throws {
        // RFC 6066 does not allow an IP address as the server name.
        let name = (try? SocketAddress(ipAddress: host, port: 0)) == nil ? host : nil
        let codec = TLSChannelCodec(try TLSConnection(self, serverName: name), checksServerName: true)
        if name == nil { codec.serverAddress = host }
        try channel.pipeline.syncOperations.addHandler(codec)
    }
}
