internal import ConnectorKit
internal import Locks
internal import TestFiles

/// The input steps of one test, by the names of their sources.
final class TestInputs: Sendable {
    private let lists: [String: [RecordList]]
    private let headed = Mutex<Set<String>>([])

    /// The sources whose messages are text or bytes, for which a blank line is a record.
    private let verbatim = Mutex<Set<String>>([])

    /// The files from which the test takes records.
    let paths: Set<String>

    init(_ test: JobTest) {
        self.lists = Dictionary(grouping: test.steps.compactMap(\.input), by: \.name)
        self.paths = Set(test.steps.compactMap(\.input).flatMap(\.files))
    }

    var names: [String] { self.lists.keys.sorted() }

    func rows(of name: String) -> [[UInt8]] { self.lists[name]?.flatMap(\.rows) ?? [] }

    /// Returns a file with all records of a source, whose name ends with `suffix`, or nil if the test has none.
    func file(for name: String, suffix: String = "", in folder: TestFolder) throws(ConnectorError) -> String? {
        guard let lists = self.lists[name] else { return nil }
        guard !lists.contains(where: \.hasMessages) else {
            throw ConnectorError(.user, retry: .never, "the source \(name) has no messages; remove 'as messages'")
        }
        if lists.count == 1, lists[0].files.count == 1 { return lists[0].files[0] }
        return try folder.store(self.rows(of: name), for: name + suffix)
    }

    /// Notes that the first row of each of these sources is the header of a followed CSV file.
    func noteHeader(of names: [String]) { self.headed.withLock { $0.formUnion(names) } }

    func noteVerbatim(_ names: [String]) { self.verbatim.withLock { $0.formUnion(names) } }

    /// Returns the messages of a step, whose default time is `now`.
    func messages(of list: RecordList, now: Int64) -> [TestMessage] {
        let hasHeader = self.headed.withLock { $0.contains(list.name) }
        let header = hasHeader ? self.rows(of: list.name).first : nil
        let isJSON = list.rows.contains { $0.first == UInt8(ascii: "{") }
        let skipsBlanks = isJSON && !self.verbatim.withLock { $0.contains(list.name) }
        return list.rows.filter { $0 != header && !(skipsBlanks && RecordList.isBlank($0)) }.compactMap { row in
            let plain = TestMessage(value: (header.map { $0 + [0x0A] } ?? []) + row)
            guard var message = list.hasMessages ? try? TestMessage(parsing: row) : plain else { return nil }
            message.time = message.time ?? now
            return message
        }
    }
}
