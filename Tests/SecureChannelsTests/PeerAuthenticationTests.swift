import Credentials
import CredentialsTestKit
import NIOCore
import NIOEmbedded
import Testing

@testable import SecureChannels

/// What happens to a channel around the handshake, in virtual time.
@Suite struct PeerAuthenticationTests {
    private static func channel(_ authentication: PeerAuthentication) throws -> EmbeddedChannel {
        let channel = EmbeddedChannel()
        try channel.pipeline.syncOperations.addHandler(authentication)
        try channel.connect(to: SocketAddress(unixDomainSocketPath: "peer")).wait()
        return channel
    }

    private static func refusing() -> PeerAuthentication {
        PeerAuthentication { _ throws(PeerRefusal) in throw .otherCluster }
    }

    @Test func `a peer that says nothing is given up after ten seconds`() throws {
        let channel = try Self.channel(Self.refusing())

        channel.embeddedEventLoop.advanceTime(by: .seconds(9))
        #expect(channel.isActive)
        channel.embeddedEventLoop.advanceTime(by: .seconds(1))

        #expect(!channel.isActive)
        #expect(throws: PeerRefusal.silent) { try channel.throwIfErrorCaught() }
    }

    /// As with a session that was resumed, or a pipeline from which TLS was left out.
    @Test func `a handshake without a certificate ends the channel, whatever came before`() throws {
        let channel = try Self.channel(Self.refusing())

        channel.pipeline.fireUserInboundEventTriggered(TLSHandshakeCompleted())

        #expect(!channel.isActive)
        #expect(throws: PeerRefusal.noCertificate) { try channel.throwIfErrorCaught() }
    }
}
