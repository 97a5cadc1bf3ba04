import CoreTypes
import JobPlan
import Testing

@testable import Engine

@Suite struct DecodingCSVTests {
    @Test(arguments: [
        ("a,b\nc,d\n", [["a", "b"], ["c", "d"]]),
        ("a,b\r\nc,d", [["a", "b"], ["c", "d"]]),
        ("\"a,\"\"b\"\"\",\"line\nbreak\"\r\n", [["a,\"b\"", "line\nbreak"]]),
        ("\n\r\na\n\n", [["a"]]),
        ("\"\"\n,\n", [[""], ["", ""]]),
        ("a,", [["a", ""]]),
        ("\"a\"\r", [["a"]]),
        ("grüße,a\rb\n", [["grüße", "a\rb"]]),
        ("", []),
    ])
    func `records are read as lists for any block boundaries`(text: String, expected: [[String]]) throws {
        for cut in 1...max(text.utf8.count, 1) {
            let found = try CSVProbe().read(text, cut: cut)

            #expect(found == expected.map { .list($0) }, "cut every \(cut) bytes")
        }
    }

    @Test func `records are read as maps if there is a header`() throws {
        let found = try CSVProbe(hasHeader: true).read("name,age\nada,36\n\"bob\",1\n", cut: 5)

        #expect(found == [.map(["name": "ada", "age": "36"]), .map(["name": "bob", "age": "1"])])
    }

    @Test func `each resource has its own header`() throws {
        var probe = CSVRun(CSVProbe(hasHeader: true))

        let first = try probe.read(Array("a\n1\n".utf8), cut: 3)
        let second = try probe.read(Array("b\n2".utf8), cut: 3)

        #expect(first + second == [.map(["a": "1"]), .map(["b": "2"])])
    }

    @Test func `only the requested columns are produced`() throws {
        let found = try CSVProbe(hasHeader: true, fields: ["c", "x", "a"]).read("a,b,c\n1,2,3\n", cut: 4)

        #expect(found == [.projected(["3", nil, "1"])])
    }

    @Test func `a custom separator is used instead of the comma`() throws {
        #expect(try CSVProbe(separator: "\t").read("a,b\tc\n", cut: 2) == [.list(["a,b", "c"])])
    }

    @Test(arguments: [
        ("ok\n\"a\"b\nok\n", CSVError.textAfterQuote(offset: 6, isEscaped: false), "\"a\"b"),
        ("ok\n\"a\"\rb\nok\n", .textAfterQuote(offset: 6, isEscaped: false), "\"a\"\rb"),
        ("ok\n\"a\\\"b\nok\n", .textAfterQuote(offset: 7, isEscaped: true), "\"a\\\"b"),
    ])
    func `a malformed record is rejected with its offset, and reading continues`(
        text: String,
        error: CSVError,
        bytes: String
    ) throws {
        for cut in 1...text.utf8.count {
            let found = try CSVProbe().read(text, cut: cut)

            #expect(found == [.list(["ok"]), .rejected(error, offset: 3, bytes: bytes), .list(["ok"])])
        }
    }

    @Test(arguments: [
        ("1,pipe 12\",5\n", ["1", "pipe 12\"", "5"]), ("a \"b\" c,d", ["a \"b\" c", "d"]),
        ("a, \"b, c\" ,d\n", ["a", "b, c", "d"]), ("a,  b ,\n", ["a", "  b ", ""]),
    ])
    func `a quote starts a quoted field only if nothing but blanks precedes it`(text: String, fields: [String]) throws {
        for cut in 1...text.utf8.count {
            #expect(try CSVProbe().read(text, cut: cut) == [.list(fields)], "cut every \(cut) bytes")
        }
    }

    @Test func `an unclosed quote causes the rest of the input to be rejected`() throws {
        let found = try CSVProbe().read("a\n\"b\nc", cut: 2)

        #expect(found == [.list(["a"]), .rejected(.unclosedQuote(offset: 2), offset: 2, bytes: "\"b\nc")])
    }

    @Test func `records with too few or too many fields are rejected`() throws {
        let found = try CSVProbe(hasHeader: true).read("a,b\n1\n1,2,3\n1,2,,\n", cut: 4)

        #expect(
            found == [
                .rejected(.fieldCount(expected: 2, actual: 1, headerLine: nil), offset: 4, bytes: "1"),
                .rejected(.fieldCount(expected: 2, actual: 3, headerLine: nil), offset: 6, bytes: "1,2,3"),
                // Extra empty fields are accepted, because dropping them loses nothing.
                .map(["a": "1", "b": "2"]),
            ]
        )
    }

    @Test func `unnamed and duplicate columns get generated names`() throws {
        let found = try CSVProbe(hasHeader: true).read("a, b ,a,,a_2,a\n1,2,3,4,5,6\n", cut: 9)

        #expect(found == [.map(["a": "1", "b": "2", "a_3": "3", "column4": "4", "a_2": "5", "a_4": "6"])])
    }

    @Test func `a line beyond the limit is rejected, and reading continues`() throws {
        for cut in [1, 3, 100] {
            let found = try CSVProbe(recordLimitBytes: 8).read("a\n\"23456789\",x\nb\n123456789", cut: cut)

            let error = CSVError.lineTooLong(limitBytes: 8)
            let first = CSVFound.rejected(error, offset: 2, bytes: "\"2345678")
            let last = CSVFound.rejected(error, offset: 17, bytes: "12345678")
            #expect(found == [.list(["a"]), first, .list(["b"]), last])
        }
    }

    @Test func `a multi-line record beyond the limit is an error that includes its offset`() {
        for cut in [1, 3, 100] {
            #expect(throws: CSVError.recordTooLong(offset: 2, limitBytes: 8)) {
                try CSVProbe(recordLimitBytes: 8).read("a\n\"2345\n789\"\n", cut: cut)
            }
        }
    }

    @Test(arguments: [UInt64(1), 2])
    func `random records round-trip`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        let pieces = ["a", "long text beyond sixteen bytes", "\"", ",", "\n", "\r\n", "é", " "]
        for round in 0..<500 {
            let records = (0..<4).map { _ in
                (0..<3).map { _ in (0..<Int(random.next() % 4)).map { _ in pieces[Int(random.next() % 8)] }.joined() }
            }
            let text = records.map { $0.map(Self.quoted).joined(separator: ",") + "\r\n" }.joined()

            let found = try CSVProbe().read(text, cut: 1 + Int(random.next() % 40))

            #expect(found == records.map { .list($0) }, "seed \(seed), round \(round)")
        }
    }

    private static func quoted(_ field: String) -> String {
        guard field.utf8.contains(where: { "\",\r\n".utf8.contains($0) }) else { return field }
        return "\"" + field.replacing("\"", with: "\"\"") + "\""
    }
}

@Suite struct DecodingLineTests {
    @Test func `lines match those found by a simple loop`() {
        var random = SplitMix64(seed: 5)
        for round in 0..<2_000 {
            let bytes = (0..<Int(random.next() % 300)).map { _ in Array("a\r\nbcd\n".utf8)[Int(random.next() % 7)] }
            var expected = bytes.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false).map(Array.init)
            if expected.last == [] { expected.removeLast() }
            let isOpen = bytes.last != UInt8(ascii: "\n")
            for index in expected.indices where expected[index].last == UInt8(ascii: "\r") {
                if index < expected.count - 1 || !isOpen { expected[index].removeLast() }
            }
            let block = StableBytes(bytes)

            var reader = LineReader(block.bytes)
            var lines: [[UInt8]] = []
            while let line = reader.next() {
                lines.append(block.bytes.slice(line.start, line.start + line.count).array)
            }

            #expect(lines == expected, "seed 5, round \(round)")
            #expect(reader.next() == nil)
        }
    }
}

/// A result of a CSV reader, in a form that can be compared.
enum CSVFound: Equatable {
    case list([String])
    case map([String: String])
    case projected([String?])
    case rejected(CSVError, offset: Int64, bytes: String)
}

/// The options with which a test reads CSV.
struct CSVProbe {
    var hasHeader = false
    var separator: Unicode.Scalar = ","
    var fields: [String]?
    var recordLimitBytes = CSVReader.recordLimitBytes
    /// An explicit dialect.
    ///
    /// If nil, the dialect is built from the properties above.
    var dialect: CSVDialect?

    func read(_ text: String, cut: Int) throws(CSVError) -> [CSVFound] { try self.read(Array(text.utf8), cut: cut) }

    func read(_ bytes: [UInt8], cut: Int) throws(CSVError) -> [CSVFound] {
        var run = CSVRun(self)
        return try run.read(bytes, cut: cut)
    }

    /// Reads the text as a file, whose layout is detected from its first lines.
    func readFile(_ text: String) throws(CSVError) -> [CSVFound] {
        var run = CSVRun(self, isMessage: false)
        return try run.read(Array(text.utf8), cut: max(text.utf8.count, 1))
    }
}

/// A driver that feeds a reader with blocks of a given size.
struct CSVRun: ~Copyable {
    private var reader: CSVReader
    private var arena = Arena(limitBytes: 1 << 24)
    private let isMessage: Bool

    init(_ probe: CSVProbe, isMessage: Bool = true) {
        let standard = CSVDialect(hasHeader: probe.hasHeader, separator: UInt8(ascii: probe.separator))
        self.reader = CSVReader(
            dialect: probe.dialect ?? standard,
            columns: probe.fields.map { $0.map { CSVColumn($0, isRequired: $0 != "x") } },
            recordLimitBytes: probe.recordLimitBytes
        )
        self.isMessage = isMessage
    }

    mutating func read(_ bytes: [UInt8], cut: Int) throws(CSVError) -> [CSVFound] {
        var found: [CSVFound] = []
        self.reader.beginResource(isMessage: self.isMessage)
        for start in stride(from: 0, to: bytes.count, by: cut) {
            let block = StableBytes(Array(bytes[start..<min(start + cut, bytes.count)]))
            try self.reader.begin(block.bytes, at: Int64(start))
            while let step = try self.show(try self.reader.next()) { found.append(step) }
        }
        while let step = try self.show(try self.reader.finishResource()) { found.append(step) }
        return found
    }

    private mutating func show(_ step: CSVStep) throws(CSVError) -> CSVFound? {
        switch step {
        case .exhausted: return nil
        case .rejected:
            guard let error = self.reader.rejection else { return nil }
            return .rejected(error, offset: self.reader.recordOffset, bytes: self.reader.record.string)
        case .record:
            if self.reader.isProjected { return .projected(try self.projected()) }
            let value = try self.reader.value(in: &self.arena)
            return value.has(.map) ? .map(Self.map(value.pairs)) : .list(Self.texts(value.elements))
        }
    }

    private mutating func projected() throws(CSVError) -> [String?] {
        var values = [Value](repeating: .nil, count: 3)
        try unsafe self.reader.readColumns(3, into: &values, in: &self.arena)
        let texts: [String?] = values.map { JSONFieldExtractor.isAbsent($0) ? nil : Self.text($0) }
        return texts
    }

    private static func map(_ pairs: Elements) -> [String: String] {
        var map: [String: String] = [:]
        for index in stride(from: 0, to: pairs.count, by: 2) {
            map[pairs[index].text.string] = Self.text(pairs[index + 1])
        }
        return map
    }

    private static func texts(_ elements: Elements) -> [String] {
        (0..<elements.count).map { Self.text(elements[$0]) }
    }

    private static func text(_ value: Value) -> String {
        var buffer = ByteBuffer()
        var text = ValueText()
        // Formatting a scalar cannot fail.
        try? text.append(value, to: &buffer)
        return buffer.bytes.string
    }
}
