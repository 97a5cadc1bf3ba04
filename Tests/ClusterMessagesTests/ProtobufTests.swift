import ClusterMessages
import Foundation
import Testing

/// `protoc --encode` wrote the files of the fuzz corpus, so they are independent of Weir's encoder.
@Suite struct ProtobufTests {
    private typealias Message = Weir_Cluster_ClusterMessage

    private static func sample(_ name: String) throws -> [UInt8] {
        let root = URL(filePath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
            .deletingLastPathComponent()
        return Array(try Data(contentsOf: root.appending(path: "Fuzz/ClusterMessages/corpus/\(name)")))
    }

    @Test(arguments: ["append", "vote", "gossip", "service", "join"])
    func `a message encoded by protoc is re-encoded to the same bytes`(name: String) throws {
        let bytes = try Self.sample(name)

        #expect(try Message(serializedBytes: bytes).serializedBytes() == bytes)
    }

    @Test func `a message encoded by protoc decodes to the expected field values`() throws {
        let message = try Message(serializedBytes: try Self.sample("append"))

        #expect(message.raft.group == "é")
        #expect(message.raft.sender.incarnation == .max)
        #expect(message.raft.term == .max)
        #expect(message.raft.hasReceiver)
        #expect(message.raft.append.entries.map(\.command.count) == [130, 0, 0])
        #expect(message.raft.append.entries[1].membership.learners.map(\.node) == [2])
        #expect(message.timestamp == 1_798_258_793_000)
    }

    @Test func `fields of a later version are skipped, whatever their wire type`() throws {
        let varint: [UInt8] = [0xF8, 0x01, 0x96, 0x01]
        let fixed64: [UInt8] = [0xF9, 0x01, 1, 2, 3, 4, 5, 6, 7, 8]
        let bytes: [UInt8] = [0xFA, 0x01, 2, 0xFF, 0xFF]
        let fixed32: [UInt8] = [0xFD, 0x01, 1, 2, 3, 4]
        let known = try Self.sample("gossip")

        let message = try Message(serializedBytes: [varint, fixed64, known, bytes, fixed32].flatMap(\.self))

        #expect(message.serializedBytes() == known)
    }

    @Test(
        arguments: [
            ([0x1A, 0x05, 0x20], ProtobufError.truncated),
            ([0x1A, 0x02, 0x0A, 0x02, 0x58, 0x01], .truncated),
            ([0x62, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0x01], .truncated),
            ([0x58, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x01], .invalidVarint),
            ([0x00, 0x00], .invalidTag), ([0x0B], .invalidTag), ([0x1A, 0x03, 0x0A, 0x01, 0xFF], .invalidText),
        ] as [([UInt8], ProtobufError)]
    )
    func `malformed bytes are refused`(bytes: [UInt8], error: ProtobufError) {
        #expect(throws: error) { try Message(serializedBytes: bytes) }
    }

    @Test(arguments: [0, 124, 125, 126, 127, 128, 16_380, 16_381, 16_384, 3_000_000])
    func `a nested message keeps its bytes at every size of its length prefix`(count: Int) throws {
        let body = [UInt8](repeating: 7, count: count)
        let message = Message.with { ($0.serviceMessage.body, $0.sequence) = (body, 9) }

        let decoded = try Message(serializedBytes: message.serializedBytes())

        #expect(decoded.serviceMessage.body == body)
        #expect(decoded.sequence == 9)
    }
}
