import CoreTypes
import Credentials
import CredentialsTestKit
import NIOCore
import Testing

@testable import SecureChannels

/// Tests of connections between nodes over real sockets.
@Suite struct NodeTLSTests {
    private let authority: Authority
    private let alpha: NodeCredentials
    private let beta: NodeCredentials

    init() throws {
        self.authority = try .make()
        self.alpha = try self.authority.credentials(node: 1, name: "alpha")
        self.beta = try self.authority.credentials(node: 2, name: "beta")
    }

    private func connect(
        server: FixedClock = FixedClock(),
        admitsNewcomers: Bool = false,
        client: @escaping Loopback.Securing
    ) async throws -> (server: Conversation, client: Conversation) {
        let tls = try NodeTLS(self.alpha, clock: server)
        return try await Loopback.connect(
            server: { try tls.secureServer($0, admitsNewcomers: admitsNewcomers) },
            client: client
        )
    }

    @Test func `two nodes of a cluster authenticate each other and exchange data`() async throws {
        let tls = try NodeTLS(self.beta, clock: FixedClock())

        let ends = try await self.connect { try tls.secureClient($0, expecting: ReplicaID(node: 1)) }

        #expect(ends.server.peer == .node(self.beta.certificate))
        #expect(ends.client.peer == .node(self.alpha.certificate))
        #expect(ends.server.received == "hello")
        #expect(ends.client.received == "hello")
        #expect(ends.server.refusal == nil && ends.client.refusal == nil)
    }

    @Test func `a client refuses a node of another cluster`() async throws {
        let tls = try NodeTLS(try Authority.make().credentials(), clock: FixedClock())

        let ends = try await self.connect { try tls.secureClient($0, expecting: nil) }

        #expect(ends.client.refusal == .certificate(.otherAuthority))
        #expect(ends.server.refusal == .refusedByPeer)
        #expect(ends.client.peer == nil && ends.server.received.isEmpty)
    }

    @Test func `a server refuses a node of another cluster`() async throws {
        let stranger = try Authority.make().credentials()

        let ends = try await self.connect { try Self.secure($0, with: stranger) }

        #expect(ends.server.refusal == .certificate(.otherAuthority))
        #expect(ends.server.peer == nil)
    }

    @Test func `both ends refuse an expired certificate, each by its own clock`() async throws {
        let tls = try NodeTLS(self.beta, clock: FixedClock())
        let late = try NodeTLS(self.beta, clock: FixedClock(days: 366))

        let server = try await self.connect(server: FixedClock(days: 366)) { try tls.secureClient($0, expecting: nil) }
            .server
        let client = try await self.connect { try late.secureClient($0, expecting: nil) }.client

        #expect(server.refusal == .certificate(.expired(self.beta.identity, sinceSeconds: 86_400)))
        #expect(client.refusal == .certificate(.expired(self.alpha.identity, sinceSeconds: 86_400)))
        #expect(client.refusal?.description.contains("expired 24 hours ago; check the clocks") == true)
    }

    @Test func `a peer without a certificate is refused`() async throws {
        let ends = try await self.connect { try Self.secure($0, with: nil) }

        #expect(ends.server.refusal == .noCertificate)
        #expect(ends.server.peer == nil)
    }

    @Test func `TLS 1.2 is refused, with or without a valid certificate`() async throws {
        for credentials in [nil, self.beta] {
            let ends = try await self.connect { try Self.secure($0, with: credentials, version: .tls12) }

            #expect(ends.server.refusal == .notTLS13)
            #expect(ends.server.peer == nil)
        }
    }

    @Test func `a protocol other than TLS is refused`() async throws {
        let ends = try await self.connect { channel in
            try channel.pipeline.syncOperations.addHandler(Greeting("GET / HTTP/1.1\r\n\r\n"))
        }

        #expect(ends.server.refusal == .notTLS13)
    }

    @Test func `a client detects that it reached a different node than expected`() async throws {
        let tls = try NodeTLS(self.beta, clock: FixedClock())

        let ends = try await self.connect { try tls.secureClient($0, expecting: ReplicaID(node: 3)) }

        #expect(ends.client.refusal == .otherNode(self.alpha.identity, expected: ReplicaID(node: 3)))
    }

    // MARK: Joining

    @Test func `a joining node verifies the cluster by its token, and is identified as a newcomer`() async throws {
        let tls = try JoiningTLS(.random(for: self.authority.certificate.fingerprint), clock: FixedClock())

        let ends = try await self.connect(admitsNewcomers: true) { try tls.secureClient($0) }

        #expect(ends.client.peer == .node(self.alpha.certificate))
        #expect(ends.server.peer == .newcomer)
        #expect(ends.server.received == "hello")
    }

    @Test func `a joining node with the token of another cluster sends nothing`() async throws {
        let tls = try JoiningTLS(.random(for: try Authority.make().certificate.fingerprint), clock: FixedClock())

        let ends = try await self.connect(admitsNewcomers: true) { try tls.secureClient($0) }

        #expect(ends.client.refusal == .otherCluster)
        #expect(ends.client.peer == nil)
        #expect(ends.server.received.isEmpty)
    }

    @Test func `a joining node is refused by a server that admits only nodes`() async throws {
        let tls = try JoiningTLS(.random(for: self.authority.certificate.fingerprint), clock: FixedClock())

        let ends = try await self.connect { try tls.secureClient($0) }

        #expect(ends.server.refusal == .noCertificate)
        #expect(ends.server.received.isEmpty)
        #expect(ends.client.refusal == .refusedByPeer)
    }

    @Test func `a server that admits newcomers still refuses bad certificates and accepts good ones`() async throws {
        let stranger = try Authority.make().credentials()
        let tls = try NodeTLS(self.beta, clock: FixedClock())

        let bad = try await self.connect(admitsNewcomers: true) { try Self.secure($0, with: stranger) }
        let good = try await self.connect(admitsNewcomers: true) { try tls.secureClient($0, expecting: nil) }

        #expect(bad.server.refusal == .certificate(.otherAuthority))
        #expect(bad.server.peer == nil)
        #expect(good.server.peer == .node(self.beta.certificate))
    }

    /// Sets up a client that trusts any server, presents a node certificate if it has one, and uses the given TLS
    /// version.
    private static func secure(
        _ channel: any Channel,
        with credentials: NodeCredentials?,
        version: TLSContext.Version = .tls13
    ) throws {
        let context = try TLSContext.node(isServer: false, credentials, version: version)
        let connection = try TLSConnection(context) { _ in true }
        try channel.pipeline.syncOperations.addHandler(TLSChannelCodec(connection))
    }
}

/// A handler that sends a string as soon as it is connected.
private final class Greeting: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private let text: String

    init(_ text: String) { self.text = text }

    func channelActive(context: ChannelHandlerContext) {
        context.writeAndFlush(self.wrapOutboundOut(ByteBuffer(string: self.text)), promise: nil)
        context.fireChannelActive()
    }
}
