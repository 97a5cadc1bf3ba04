import ConnectorKit
import EngineTestKit
import Testing

@testable import WorkerService

/// Tests of the names and start positions of a stream's splits.
@Suite struct StreamSourcesTests {
    private static let lines = Framing.lines(lengthLimit: 1_000)

    @Test func `the splits of an unnamed source keep their own names`() throws {
        let sources = StreamSources([
            .init(name: "", source: TopicSource(["clicks/0", "clicks/1"])),
            .init(name: "", source: InMemorySource(["a\n", "b\n"])),
        ])

        let found = try sources.findSplits(framing: { _ in Self.lines }, known: [:])

        #expect(found.map(\.name) == ["clicks/0", "clicks/1", "text-0@0", "text-1@0"])
        #expect(found.map(\.part) == [0, 0, 1, 1])
        #expect(!sources.areBounded)
    }

    @Test func `the splits of a named source are prefixed with its name`() throws {
        let sources = StreamSources([
            .init(name: "eu", source: TopicSource(["clicks/0"])), .init(name: "us", source: TopicSource(["clicks/0"])),
        ])

        let found = try sources.findSplits(framing: { _ in Self.lines }, known: [:])

        #expect(found.map(\.name) == ["eu:clicks/0", "us:clicks/0"])
        #expect(found.map(\.localName) == ["clicks/0", "clicks/0"])
    }

    @Test func `two splits with the same name are refused with advice`() throws {
        let sources = StreamSources([
            .init(name: "", source: TopicSource(["clicks/0"])), .init(name: "", source: TopicSource(["clicks/0"])),
        ])

        let error = #expect(throws: ConnectorError.self) {
            _ = try sources.findSplits(framing: { _ in Self.lines }, known: [:])
        }

        #expect(error?.message.contains("clicks/0") == true)
        #expect(error?.message.contains("(union SOURCE :second SOURCE)") == true)
        #expect(throws: ConnectorError.self) { _ = try sources.findLaterSplits() }
    }

    @Test func `an added source starts as in a new job, and new splits of others at their first record`()
        throws
    {
        let sources = StreamSources([
            .init(name: "", source: TopicSource(["clicks/0", "clicks/1"])),
            .init(name: "new", source: TopicSource(["orders/0"])),
        ])

        let found = try sources.findSplits(framing: { _ in Self.lines }, known: ["clicks/0": 5])

        #expect(found.map(\.name) == ["clicks/0", "clicks/1", "new:orders/0"])
        #expect(found.map(\.position) == [TopicSource.first, TopicSource.first, TopicSource.start])
    }

    @Test func `an unreachable source is skipped during the discovery of new splits`() throws {
        let sources = StreamSources([
            .init(name: "", source: TopicSource([], isAway: true)), .init(name: "", source: TopicSource(["clicks/0"])),
        ])

        let found = try sources.findLaterSplits()

        #expect(found.map(\.name) == ["clicks/0"])
        #expect(throws: ConnectorError.self) { _ = try sources.findSplits(framing: { _ in Self.lines }, known: [:]) }
    }
}

/// A source with a given list of splits.
private struct TopicSource: StreamSource {
    /// The start position of a new job.
    ///
    /// `first` is the start position of a split that appears later.
    static let start: Int64 = 500
    static let first: Int64 = 100

    let names: [String]
    let isAway: Bool

    init(_ names: [String], isAway: Bool = false) {
        self.names = names
        self.isAway = isAway
    }

    var summary: String { "a topic" }

    func discoverSplits() throws(ConnectorError) -> [StreamSplit] { try self.splits(at: Self.start) }
    func discoverLaterSplits() throws(ConnectorError) -> [StreamSplit] { try self.splits(at: Self.first) }

    private func splits(at position: Int64) throws(ConnectorError) -> [StreamSplit] {
        if self.isAway { throw .injected("cannot reach the topic") }
        return self.names.map { StreamSplit(name: $0, position: position) }
    }

    func makeStreamReader(wake: @escaping @Sendable () -> Void) throws(ConnectorError) -> any StreamReader {
        throw .injected("cannot read the topic")
    }

    func enumerateSplits(framing: Framing, targetBytes: Int64) throws(ConnectorError) -> [Split] {
        throw .injected("cannot list the topic")
    }

    func makeReader(for split: Split, framing: Framing) throws(ConnectorError) -> any SourceReader {
        throw .injected("cannot read the topic")
    }
}
