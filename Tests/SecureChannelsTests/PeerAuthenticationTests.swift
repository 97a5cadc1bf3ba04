import Credentials
import CredentialsTestKit
import NIOCore
import NIOEmbedded
import Testing

@testable import SecureChannels

/// Tests of a channel before and after the handshake, in virtual time.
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

    @Test func `a silent peer is disconnected after ten seconds`() throws {
        let channel = try Self.channel(Self.refusing())

        channel.embeddedEventLoop.advanceTime(by: .seconds(9))
        #expect(channel.isActive)
        channel.embeddedEventLoop.advanceTime(by: .seconds(1))

        #expect(!channel.isActive)
        #expect(throws: PeerRefusal.silent) { try channel.throwIfErrorCaught() }
    }

    /// This can happen with a resumed session, or with a pipeline that lacks TLS.
    @Test func `a handshake that completes without a certificate closes the channel`() throws {
        let channel = try Self.channel(Self.refusing())

        channel.pipeline.fireUserInboundEventTriggered(TLSHandshakeCompleted())

        #expect(!channel.isActive)
        #expect(throws: PeerRefusal.noCertificate) { try channel.throwIfErrorCaught() }
    }
}
