import CoreTypes
import Credentials
import CredentialsTestKit
import NIOCore
import NIOEmbedded
import Testing

@testable import SecureChannels

/// Tests of two codecs that are connected in memory, so that each test controls how the bytes arrive.
@Suite struct TLSChannelCodecTests {
    private let client = EmbeddedChannel()
    private let server = EmbeddedChannel()

    private func connect(checksServerName: Bool = false) throws {
        let credentials = try Authority.make().credentials()
        for (channel, isServer) in [(self.client, false), (self.server, true)] {
            let name = checksServerName && !isServer ? "elsewhere.example" : nil
            let connection = try TLSConnection(try .node(isServer: isServer, credentials), serverName: name) { _ in true
            }
            try channel.pipeline.syncOperations.addHandler(TLSChannelCodec(connection, checksServerName: name != nil))
            try channel.connect(to: SocketAddress(unixDomainSocketPath: "peer")).wait()
        }
    }

    /// Moves ciphertext in both directions, in chunks of the given sizes, until none is left.
    private func exchange(pieceBytes: () -> Int = { .max }) throws {
        var hasMoved = true
        while Swift.exchange(&hasMoved, with: false) {
            for (source, target) in [(self.client, self.server), (self.server, self.client)] {
                while var bytes = try source.readOutbound(as: ByteBuffer.self) {
                    hasMoved = true
                    while bytes.readableBytes > 0,
                        let piece = bytes.readSlice(length: min(pieceBytes(), bytes.readableBytes))
                    {
                        target.pipeline.fireChannelRead(piece)
                    }
                }
            }
        }
    }

    private func received() throws -> [UInt8] {
        var all: [UInt8] = []
        while let bytes = try self.server.readInbound(as: ByteBuffer.self) { all += bytes.readableBytesView }
        return all
    }

    @Test(arguments: [1, 2, 3, 4] as [UInt64])
    func `bytes arrive complete and in order, however the ciphertext is split`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        var sent: [UInt8] = []
        try self.connect()

        // The first writes are flushed before the handshake.
        for round in 0..<8 {
            for size in [0, 1, 16_384, 16_385, Int.random(in: 0...70_000, using: &random)].shuffled(using: &random) {
                let bytes = [UInt8](repeating: UInt8.random(in: 0...255, using: &random), count: size)
                self.client.write(ByteBuffer(bytes: bytes), promise: nil)
                sent += bytes
            }
            self.client.flush()
            try self.exchange { Int.random(in: 1...(round.isMultiple(of: 2) ? 300 : 40_000), using: &random) }
        }

        #expect(try self.received() == sent)
    }

    @Test func `a damaged record ends the connection and delivers nothing`() throws {
        try self.connect()
        try self.exchange()
        self.client.writeAndFlush(ByteBuffer(string: "secret"), promise: nil)
        var record = Array(try #require(try self.client.readOutbound(as: ByteBuffer.self)).readableBytesView)
        record[8] ^= 1

        self.server.pipeline.fireChannelRead(ByteBuffer(bytes: record))

        #expect(throws: TLSError.self) { try self.server.throwIfErrorCaught() }
        #expect(!self.server.isActive)
        #expect(try self.received() == [])
    }

    @Test func `closing delivers the last bytes and closes the peer without an error`() throws {
        try self.connect()
        try self.exchange()

        self.client.writeAndFlush(ByteBuffer(bytes: [1, 2]), promise: nil)
        self.client.close(promise: nil)
        try self.exchange()

        #expect(try self.received() == [1, 2])
        #expect(!self.client.isActive && !self.server.isActive)
        #expect(throws: Never.self) { try self.server.throwIfErrorCaught() }
    }

    @Test func `a connection that ends without close_notify is reported as truncated`() throws {
        try self.connect()
        try self.exchange()

        self.server.pipeline.fireChannelInactive()

        let error = #expect(throws: TLSError.self) { try self.server.throwIfErrorCaught() }
        #expect(error?.kind == .truncated)
    }

    @Test func `a client sends nothing to a server whose certificate names another host`() throws {
        try self.connect(checksServerName: true)

        let write = self.client.writeAndFlush(ByteBuffer(string: "secret"))
        try self.exchange()

        #expect(throws: TLSError.self) { try write.wait() }
        #expect(try self.received() == [])
    }
}
