import CoreTypes
import Credentials
import CredentialsTestKit
import Environment
import Glibc
import NIOCore
import Platform
import Testing

@testable import SecureChannels

/// The two ends of a socket pair, after the client has completed a handshake in memory.
///
/// The server has not yet received the client's last handshake message.
private struct Ends {
    let client: TLSConnection
    let server: TLSConnection
    let clientSocket: StreamSocket
    let serverSocket: StreamSocket

    init(acceptsClient: Bool = true) throws {
        let credentials = try Authority.make().credentials()
        self.client = try TLSConnection(.node(isServer: false, credentials)) { _ in true }
        self.server = try TLSConnection(.node(isServer: true, credentials)) { _ in acceptsClient }
        var descriptors: [CInt] = [-1, -1]
        let type = CInt(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue)
        let status = unsafe socketpair(AF_UNIX, type, 0, &descriptors)
        try #require(status == 0)
        self.clientSocket = StreamSocket(adopting: descriptors[0], peer: "the server")
        self.serverSocket = StreamSocket(adopting: descriptors[1], peer: "the client")

        _ = try self.client.handshake()
        self.server.receive(try #require(self.client.takeOutput()))
        _ = try self.server.handshake()
        self.client.receive(try #require(self.server.takeOutput()))
        try #require(try self.client.handshake())
    }

    /// Completes the server's handshake with everything that the client has encrypted so far.
    func acceptClient() throws -> TLSSocket {
        self.server.receive(try #require(self.client.takeOutput()))
        try #require(try self.server.handshake())
        return TLSSocket(self.serverSocket, TLSSession(connection: self.server))
    }

    func secureClient() -> TLSSocket { TLSSocket(self.clientSocket, TLSSession(connection: self.client)) }

    /// Returns the client's TLS records for `plaintext`, without sending them.
    func records(_ plaintext: [UInt8]) throws -> [UInt8] {
        try self.client.encrypt(ByteBuffer(bytes: plaintext))
        return Array(try #require(self.client.takeOutput()).readableBytesView)
    }
}

extension StreamSocket {
    fileprivate func send(_ bytes: some Collection<UInt8>) throws {
        try unsafe Array(bytes).withUnsafeBytes { try unsafe self.write([$0]) }
    }
}

extension TLSSocket {
    fileprivate func send(_ bytes: [UInt8]) throws { try unsafe bytes.withUnsafeBytes { try unsafe self.write([$0]) } }

    fileprivate func next(atMost limit: Int = 1_000) throws -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: limit)
        let count = try unsafe bytes.withUnsafeMutableBytes { try unsafe self.read(into: $0) }
        return Array(bytes[..<count])
    }

    fileprivate func next(exactly count: Int, pieceBytes: () -> Int) throws -> [UInt8] {
        var all: [UInt8] = []
        while all.count < count {
            let piece = try self.next(atMost: pieceBytes())
            try #require(!piece.isEmpty)
            all += piece
        }
        return all
    }
}

@Suite struct TLSSocketTests {
    /// Returns bytes whose period is not a divisor of any buffer size.
    private static func pattern(count: Int) -> [UInt8] {
        Array(repeatElement(Array(0..<UInt8(251)), count: count / 251 + 1).joined().prefix(count))
    }

    @Test func `data that arrived with the last handshake message is read without more input`() throws {
        let ends = try Ends()
        try ends.client.encrypt(ByteBuffer(bytes: [1, 2, 3]))

        let server = try ends.acceptClient()

        #expect(try server.next() == [1, 2, 3])
    }

    @Test(arguments: [1, 2, 3] as [UInt64])
    func `small reads return all buffered records without more input`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        let ends = try Ends()
        let server = try ends.acceptClient()
        let sent = Self.pattern(count: 50_000)

        try ends.clientSocket.send(ends.records(sent))

        #expect(try server.next(exactly: sent.count) { random.next(in: 1..<3_000) } == sent)
    }

    @Test func `both ends can write more than the socket buffers while they read`() throws {
        let ends = try Ends()
        let sockets = [try ends.acceptClient(), ends.secureClient()]
        let sent = Self.pattern(count: 1_200_000)

        let threads = try PinnedThreads(count: 4, name: "duplex", isPinned: false) { index in
            #expect(throws: Never.self) {
                guard index >= 2 else { return try sockets[index].send(sent) }
                let isComplete = try sockets[index - 2].next(exactly: sent.count) { 20_000 } == sent
                #expect(isComplete)
            }
        }
        threads.join()
    }

    @Test func `a damaged record makes this read and all later calls fail`() throws {
        let ends = try Ends()
        let server = try ends.acceptClient()
        var damaged = try ends.records([1, 2, 3])
        damaged[6] ^= 1

        try ends.clientSocket.send(damaged + ends.records([4]))

        #expect(throws: EnvironmentError.self) { try server.next() }
        #expect(throws: EnvironmentError.self) { try server.next() }
        #expect(throws: EnvironmentError.self) { try server.send([5]) }
    }

    @Test func `a repeated record is rejected`() throws {
        let ends = try Ends()
        let server = try ends.acceptClient()
        let record = try ends.records([1])
        try ends.clientSocket.send(record)
        #expect(try server.next() == [1])

        try ends.clientSocket.send(record)

        #expect(throws: EnvironmentError.self) { try server.next() }
    }

    @Test func `a record that the end of the connection cuts off delivers nothing`() throws {
        let ends = try Ends()
        let server = try ends.acceptClient()

        try ends.clientSocket.send(ends.records([1, 2, 3]).dropLast())
        ends.clientSocket.close()

        #expect(try server.next() == [])
    }

    @Test func `a read timeout in the middle of a record loses nothing`() throws {
        let ends = try Ends()
        let server = try ends.acceptClient()
        let record = try ends.records([1, 2, 3])
        ends.serverSocket.setReadTimeout(1)
        try ends.clientSocket.send(record[..<7])
        #expect(throws: EnvironmentError.self) { try server.next() }

        try ends.clientSocket.send(record[7...])

        #expect(try server.next() == [1, 2, 3])
    }

    @Test func `closing the socket ends a read on another thread`() throws {
        let ends = try Ends()
        let server = try ends.acceptClient()
        let reader = try PinnedThreads(count: 1, name: "reader", isPinned: false) { _ in
            #expect((try? server.next()) == [])
        }

        ends.serverSocket.close()

        reader.join()
    }

    @Test func `a server sends no session ticket, which a client might leave unread`() throws {
        let ends = try Ends()

        _ = try ends.acceptClient()

        #expect(ends.server.takeOutput() == nil)
    }

    @Test func `the first read reports that the server rejected the client's certificate`() throws {
        let ends = try Ends(acceptsClient: false)
        #expect(throws: TLSError.self) { try ends.acceptClient() }
        try ends.serverSocket.send(#require(ends.server.takeOutput()).readableBytesView)

        let error = #expect(throws: EnvironmentError.self) { try ends.secureClient().next() }

        #expect(error?.description.contains("it rejected this node's certificate") == true)
    }
}
