import ConnectorKit
import CoreTypes
import FluentSyntax
import JobPlan
import Testing

@testable import Engine

/// Tests the message metadata that a stream's record functions can read.
@Suite struct MessageReadTests {
    private static let key: StaticString = "k1"

    @Test func `a message has a key, a topic, a partition, an offset, and its reader's headers`() throws {
        let context = RecordContext(tables: [])
        let reader = HeaderReader()

        unsafe context.begin(
            StreamMessage(
                value: nil,
                key: UnsafeRawBufferPointer(start: Self.key.utf8Start, count: Self.key.utf8CodeUnitCount),
                timestamp: 5,
                position: 42,
                split: 0
            ),
            reader: reader,
            origin: SplitOrigin(sourceName: "eu", message: MessageOrigin(split: "clicks/old/3"))
        )

        #expect(try Self.texts(context) == ["k1", "k1", "clicks/old", "3", "42", "eu"])
        #expect(reader.asked == ["tenant"])
    }

    @Test func `a record from a file has only a source name`() throws {
        let context = RecordContext(tables: [])

        context.begin(nil, reader: nil, origin: SplitOrigin(sourceName: "asia:clicks"))

        #expect(try Self.texts(context) == ["nil", "nil", "nil", "nil", "nil", "asia:clicks"])
    }

    @Test(arguments: [nil, SplitOrigin(sourceName: "")])
    func `a record from a file of an unnamed source has no metadata`(origin: SplitOrigin?) throws {
        let context = RecordContext(tables: [])

        context.begin(nil, reader: nil, origin: origin)

        #expect(try Self.texts(context) == ["nil", "nil", "nil", "nil", "nil", "nil"])
    }

    @Test(arguments: ["clicks", "clicks/", "clicks/x", ""])
    func `a split whose name is not that of a partition has no origin`(name: String) {
        #expect(MessageOrigin(split: name) == nil)
    }

    @Test func `a function that reads no message metadata needs no record context`() throws {
        #expect(
            try StreamShape(window: .global).compiled(parallelism: 1).plan.graph.sources[0].usesRecordContext == false
        )
    }

    /// Returns the message's key, header, topic, partition, offset and source.
    private static func texts(_ context: RecordContext) throws -> [String] {
        var arena = Arena(limitBytes: 1 << 20)
        let made = arena.makeText(.string, utf8: "tenant")
        let name = try #require(made)
        let builtins: [Builtin] = [
            .messageKey, .messageHeader, .messageTopic, .messagePartition, .messageOffset, .sourceName,
        ]
        return try builtins.map { builtin in
            let found = unsafe try [name].withUnsafeBufferPointer { arguments in
                unsafe try context.perform(builtin, arguments, at: SourceRange(start: 0, end: 0), in: &arena)
            }
            if found.has(.nil) { return "nil" }
            return found.has(.integer) ? "\(found.integer)" : found.text.string
        }
    }
}

/// A reader that returns the message's key for every header.
private final class HeaderReader: StreamReader {
    private(set) var asked: [String] = []

    func header(_ name: UnsafeRawBufferPointer, of message: StreamMessage) -> UnsafeRawBufferPointer? {
        self.asked.append(unsafe String(decoding: name, as: UTF8.self))
        return unsafe message.key
    }

    func add(_ splits: [StreamSplit]) throws(ConnectorError) {}
    func setPaused(_ split: Int, _ isPaused: Bool) throws(ConnectorError) {}
    func poll(into block: MessageBlock) throws(ConnectorError) {}
    func endPosition(of split: Int) -> Int64? { nil }
    func advance(of split: Int) -> SplitAdvance { .caughtUp }
    func publish(_ positions: [StreamSplit]) {}
    func close() {}
}
