import CoreTypes
import Engine
import NIOCore
import NIOEmbedded
import NIOHTTP1
import ServingCore
import Testing

@Suite struct SimpleRequestTests {
    private static let samples = [
        "GET /users/7?a=b HTTP/1.1\r\nHost: localhost\r\nAccept: */*\r\nConnection: keep-alive\r\n\r\n",
        "POST /users HTTP/1.1\r\nHost: a\r\nContent-Length: 7\r\n\r\n{\"a\":1}",
        "DELETE /a%20b HTTP/1.1\r\ncontent-length: 0\r\n\r\n", "HEAD / HTTP/1.1\r\n\r\n",
    ]

    private static let insertions = [
        "Transfer-Encoding: chunked\r\n", "Content-Length: 2\r\n", "Content-Length: +2\r\n", "Connection: close\r\n",
        "Upgrade: h2c\r\n", "A:\r\n", "A : b\r\n", " folded\r\n", "\r\n", "\n", "\t", " ", "#", "0",
    ]

    private static func read(_ input: [UInt8], limit: Int = .max) -> SimpleRequest? {
        var buffer = Engine.ByteBuffer()
        for byte in input { buffer.append(byte) }
        return SimpleRequest(buffer.bytes, limit: limit)
    }

    private static func mutated(_ random: inout SplitMix64) -> [UInt8] {
        var input = Array(Self.samples[Int(random.next() % 4)].utf8)
        for _ in 0...random.next() % 2 {
            let place = Int(random.next() % UInt64(input.count))
            let insertion = Self.insertions[Int(random.next() % UInt64(Self.insertions.count))].utf8
            switch random.next() % 4 {
            case 0: input[place] = UInt8(truncatingIfNeeded: random.next())
            case 1: input.remove(at: place)
            case 2: input.insert(contentsOf: insertion, at: place)
            default: input.insert(contentsOf: insertion, at: (input[place...].firstIndex(of: 10) ?? -1) + 1)
            }
        }
        return input
    }

    /// Returns the request as NIOHTTP1 decodes it, as strings.
    private static func decoded(_ input: [UInt8]) throws -> [String] {
        let channel = EmbeddedChannel(handler: ByteToMessageHandler(HTTPRequestDecoder()))
        defer { _ = try? channel.finish() }
        try channel.writeInbound(NIOCore.ByteBuffer(bytes: input))
        var parts: [String] = []
        while let part = try channel.readInbound(as: HTTPServerRequestPart.self) {
            switch part {
            case .head(let head):
                parts += [head.method.rawValue, head.uri, "\(head.isKeepAlive)"] + head.headers.flatMap { [$0, $1] }
            case .body(let body): parts.append("\(Array(buffer: body))")
            case .end: parts.append("end")
            }
        }
        return parts
    }

    @Test func `typical requests are simple`() {
        for sample in Self.samples { #expect(Self.read(Array(sample.utf8))?.byteCount == sample.utf8.count) }
    }

    @Test func `an incomplete request is not simple`() {
        for sample in Self.samples.map({ Array($0.utf8) }) {
            for count in 1..<sample.count { #expect(Self.read(Array(sample[..<count])) == nil) }
        }
    }

    @Test func `a request beyond the limit is not simple`() {
        let sample = Array(Self.samples[0].utf8)

        #expect(Self.read(sample, limit: sample.count - 1) == nil)
    }

    @Test func `a simple request is read as the general decoder reads it`() throws {
        var random = SplitMix64(seed: 1)
        var comparedCount = 0

        for _ in 0..<20_000 {
            let input = Self.mutated(&random)
            guard let request = Self.read(input) else { continue }
            var parts = [request.method.rawValue, request.target, "true"]
            parts += request.headers.flatMap { [$0, $1] }
            parts += request.body.isEmpty ? ["end"] : ["\(request.body)", "end"]
            try #require(try Self.decoded(Array(input[..<request.byteCount])) == parts)
            comparedCount += 1
        }

        #expect(comparedCount > 1_000)
    }
}
