internal import ConnectorKit
internal import Locks
internal import RecordCodecs
internal import TestFiles
internal import WireFormat

/// The records that the sources of one test deliver, and those that its sinks have received.
///
/// Isolation: any thread.
final class TestRecords: Sendable {
    /// The way in which the messages of a sink determine the rows that a test compares.
    enum Meaning: Sendable {
        /// Each message is a row, which one expectation consumes.
        case appends
        /// The last message of each key is a row.
        case upserts
        /// The messages are Debezium's envelopes, which add and remove rows.
        case changes
    }

    private struct Topic {
        var given: [TestMessage] = []
        var written: [TestMessage] = []

        /// The given messages that the test has reached, and the written ones, in the order of their arrival.
        var arrived: [TestMessage] = []
        var meaning = Meaning.appends
        var checkedCount = 0
        var isSource = false
        var isSink = false
        var isStreamed = false
        /// Whether the topic stands for a table of another system, which has no rows unless the test gives or writes some.
        var needsInput: Bool = false
        /// Whether only lookup tables read the topic, and how many messages they have received before their steps.
        var isLookup: Bool = false
        var loadedCount: Int = 0
    }

    private struct State {
        var topics: [String: Topic] = [:]
        var writtenBytes = 0
        var streamReaderCount = 0
        /// The inputs that precede all other steps.
        var leading: [(name: String, messages: [TestMessage])] = []
    }

    static let bytesLimit = 256 << 20

    /// The assumed memory of a message apart from its bytes.
    private static let messageBytes = 128

    private let state = Mutex(State())

    private func update<Value>(_ name: String, _ body: (inout Topic) -> Value) -> Value {
        self.state.withLock { body(&$0.topics[name, default: Topic()]) }
    }

    var sourceNames: [String] { self.state.withLock { $0.topics.filter(\.value.isSource).keys.sorted() } }
    var sinkNames: [String] { self.state.withLock { $0.topics.filter(\.value.isSink).keys.sorted() } }
    var streamReaderCount: Int { self.state.withLock { $0.streamReaderCount } }

    func noteSource(_ name: String, isStreamed: Bool, isLookup: Bool = false) {
        self.update(name) {
            $0.isLookup = isLookup && ($0.isLookup || !$0.isSource)
            ($0.isSource, $0.isStreamed) = (true, $0.isStreamed || isStreamed)
        }
    }

    func noteSink(_ name: String) { self.update(name) { $0.isSink = true } }
    func requireInput(for name: String) { self.update(name) { $0.needsInput = true } }
    func lacksInput(_ name: String) -> Bool { self.update(name) { $0.needsInput && $0.written.isEmpty } }
    func noteStreamReader() { self.state.withLock { $0.streamReaderCount += 1 } }
    func setMeaning(of name: String, to meaning: Meaning) { self.update(name) { $0.meaning = meaning } }
    func isStreamed(_ name: String) -> Bool { self.update(name) { $0.isStreamed } }

    // MARK: Sources

    func give(_ messages: [TestMessage], to name: String, isLeading: Bool) {
        self.update(name) { $0.given += messages }
        if isLeading { self.state.withLock { $0.leading.append((name, messages)) } }
    }

    /// Releases the records of lookup tables that precede those of the stream, because files are read at the start.
    func loadTables() {
        for (name, messages) in self.state.withLock({ exchange(&$0.leading, with: []) }) {
            if self.update(name, { $0.isLookup }) {
                self.update(name) {
                    ($0.arrived, $0.loadedCount) = ($0.arrived + messages, $0.loadedCount + messages.count)
                }
            } else if self.isStreamed(name) {
                return
            }
        }
    }

    func release(_ message: TestMessage, to name: String) {
        self.update(name) { if $0.loadedCount > 0 { $0.loadedCount -= 1 } else { $0.arrived.append(message) } }
    }

    func count(of name: String, isWhole: Bool) -> Int64 {
        Int64(self.update(name) { isWhole ? $0.given.count + $0.written.count : $0.arrived.count })
    }

    func message(_ position: Int64, of name: String, isWhole: Bool) -> TestMessage? {
        guard position < self.count(of: name, isWhole: isWhole) else { return nil }
        let index = Int(position)
        return self.update(name) { topic in
            guard isWhole else { return topic.arrived[index] }
            return index < topic.given.count ? topic.given[index] : topic.written[index - topic.given.count]
        }
    }

    // MARK: Sinks

    func write(_ messages: [TestMessage], to name: String) throws(ConnectorError) {
        let bytes = messages.reduce(0) { $0 + Self.messageBytes + ($1.key?.count ?? 0) + ($1.value?.count ?? 0) }
        let total = self.state.withLock { state in
            state.writtenBytes += bytes
            return state.writtenBytes
        }
        guard total <= Self.bytesLimit else {
            let message = "a test cannot keep more than \(Self.bytesLimit >> 20) MiB of output; give the job less input"
            throw ConnectorError(.user, retry: .never, message)
        }
        self.update(name) { topic in
            topic.written += messages
            topic.arrived += messages
        }
    }

    func written(to name: String) -> [TestMessage] { self.update(name) { $0.written } }

    /// Returns the rows that a sink has received since the last call, or all current rows of a sink that is updated.
    func takeRows(of name: String, asMessages: Bool) -> [[UInt8]] {
        let (meaning, all, checkedCount) = self.update(name) { topic in
            (topic.meaning, topic.written, exchange(&topic.checkedCount, with: topic.written.count))
        }
        guard !asMessages else { return all[checkedCount...].map(\.row) }
        return Self.rows(meaning, of: meaning == .appends ? Array(all[checkedCount...]) : all)
    }

    private static func rows(_ meaning: Meaning, of all: [TestMessage]) -> [[UInt8]] {
        switch meaning {
        case .appends: return all.map { $0.value ?? Array("null".utf8) }
        case .upserts:
            let last = Dictionary(all.enumerated().map { ($1.key, $0) }) { $1 }
            return last.values.sorted().compactMap { all[$0].value }
        case .changes: return Self.rows(after: all)
        }
    }

    /// Returns the rows that a sink has gained and lost since its last expectation.
    func takeSurplus(of name: String, asMessages: Bool) -> (gained: [[UInt8]], lost: [[UInt8]]) {
        let (meaning, checked) = self.update(name) { ($0.meaning, Array($0.written.prefix($0.checkedCount))) }
        let rows: [[UInt8]] = self.takeRows(of: name, asMessages: asMessages)
        guard !asMessages, meaning != .appends else { return (rows, []) }
        let earlier: [[UInt8]] = Self.rows(meaning, of: checked)
        func subtracting(_ removed: [[UInt8]], from rows: [[UInt8]]) -> [[UInt8]] {
            var counts: [[UInt8]: Int] = Dictionary(removed.map { ($0, 1) }, uniquingKeysWith: +)
            return rows.filter { row in
                counts[row, default: 0] -= 1
                return counts[row, default: 0] < 0
            }
        }
        return (subtracting(earlier, from: rows), subtracting(rows, from: earlier))
    }

    private static func rows(after changes: [TestMessage]) -> [[UInt8]] {
        var rows: [[UInt8]?] = []
        var (places, keyed): ([[UInt8]: [Int]], [[UInt8]?: Int]) = ([:], [:])
        for message in changes {
            guard let envelope = message.value.flatMap(JSONValue.init(row:)) else { continue }
            if let before = envelope[member: "before"], before != .null,
                let place = places[before.canonicalText]?.popLast()
            {
                rows[place] = nil
            } else if envelope[member: "op"] == .string("u") || envelope[member: "op"] == .string("d"),
                let place = keyed[message.key]
            {
                rows[place] = nil
            }
            guard let after = envelope[member: "after"], after != .null else { continue }
            places[after.canonicalText, default: []].append(rows.count)
            keyed[message.key] = rows.count
            rows.append(Array(after.text.utf8))
        }
        return rows.compactMap(\.self)
    }
}
