internal import Calendars
package import FluentSyntax
internal import Units

package struct TestFileError: Error, Sendable {
    package let diagnostic: Diagnostic

    package init(_ message: String, help: String = "", at range: SourceRange) {
        self.diagnostic = Diagnostic(.error, "invalid-test", message, help: help, at: range)
    }
}

/// The parser of a file of tests, which docs/reference/tests.md describes.
package struct TestFileParser {
    package static let bytesLimit = 16 << 20
    private static let stepBytesLimit = 4_096

    /// The latest time that streams accept, in milliseconds since 1970.
    private static let timeLimit: Int64 = 8_640_000_000_000_000

    private static let usages = [
        "job": "job FILE", "directory": "directory PATH", "param": "param NAME=VALUE", "test": "test NAME",
        "input": "input SOURCE [as messages] [from FILE]",
        "expect": "expect SINK [as messages] [in order] [ignoring FIELD,…] [from FILE]",
        "advance": "advance watermark to TIME, advance clock to TIME or advance clock by DURATION",
        "end": "end input", "fails": "fails with TEXT", "succeeds": "succeeds",
    ]

    private var defaults = JobTest()
    private var tests: [JobTest] = []
    private var names: Set<String> = []
    private var clock = JobTest.defaultStartTime
    private var watermark: Int64 = .min
    private var hasEnded = false

    /// The list of the last step, while rows can still be added to it.
    private var open: (list: RecordList, isInput: Bool, range: SourceRange)?

    /// The step that is being parsed.
    private var range = SourceRange(start: 0, end: 0)
    private var keyword = ""

    package static func tests(in bytes: [UInt8]) throws(TestFileError) -> [JobTest] {
        var parser = TestFileParser()
        guard bytes.count <= Self.bytesLimit else {
            throw parser.error(
                "the file is larger than \(Self.bytesLimit >> 20) MiB",
                help: "use 'from FILE' for records"
            )
        }
        guard !bytes.starts(with: [0xFF, 0xFE]), !bytes.starts(with: [0xFE, 0xFF]) else {
            throw parser.error("the file is encoded as UTF-16", help: "save it as UTF-8")
        }
        var start = bytes.starts(with: [0xEF, 0xBB, 0xBF]) ? 3 : 0
        while start < bytes.count {
            let end = bytes[start...].firstIndex(of: UInt8(ascii: "\n")) ?? bytes.count
            let line = bytes[start..<end]
            start = min(end + 1, bytes.count)
            try parser.read(line.last == UInt8(ascii: "\r") ? line.dropLast() : line, next: start)
        }
        parser.closeList()
        guard !parser.tests.isEmpty else {
            throw parser.error("the file has no test", help: "start one with a line such as: test counts the clicks")
        }
        return parser.tests
    }

    private func error(_ message: String, help: String? = nil) -> TestFileError {
        TestFileError(message, help: help ?? Self.usages[self.keyword].map { "write \($0)" } ?? "", at: self.range)
    }

    private mutating func read(_ line: ArraySlice<UInt8>, next: Int) throws(TestFileError) {
        guard line.contains(where: { $0 != 0x20 && $0 != 0x09 }), line.first != UInt8(ascii: "#") else { return }
        (self.range, self.keyword) = (SourceRange(start: line.startIndex, end: line.endIndex), "")
        if line.first == 0x09 || line.starts(with: [0x20, 0x20]) {
            return try self.add(row: Array(line.dropFirst(line.first == 0x09 ? 1 : 2)), next: next)
        }
        guard line.count <= Self.stepBytesLimit, let text = String(validating: line, as: UTF8.self) else {
            throw self.error("a step must be UTF-8 text of at most \(Self.stepBytesLimit) bytes")
        }
        self.closeList()
        self.keyword = String(text.prefix { !$0.isWhitespace })
        guard Self.usages[self.keyword] != nil else {
            let nearest = NearestName.find(self.keyword, among: Self.usages.keys).map { "did you mean \($0)? " }
            let help = "a record is indented by two spaces, and a step starts with one of: "
            throw self.error(
                "unknown step",
                help: (nearest ?? "") + help + Self.usages.keys.sorted().joined(separator: ", ")
            )
        }
        try self.readStep(text.dropFirst(self.keyword.count).trimmed, next: next)
    }

    private mutating func add(row: [UInt8], next: Int) throws(TestFileError) {
        guard let start = self.open?.list.rowBytes.lowerBound, self.open?.list.files.isEmpty == true else {
            throw self.error("a record must follow 'input' or 'expect' without 'from'", help: "a step is not indented")
        }
        if self.open?.list.hasMessages == true {
            do { _ = try TestMessage(parsing: row, isExpected: self.open?.isInput == false) } catch {
                throw self.error(error.message, help: TestMessage.usage)
            }
        }
        self.open?.list.rows.append(row)
        self.open?.list.rowBytes = start..<next
    }

    private mutating func closeList() {
        guard let (list, isInput, range) = self.open.take() else { return }
        self.current.steps.append(TestStep(kind: isInput ? .input(list) : .expect(list), range: range))
    }

    /// The test that is being read, or the settings of all tests before the first one.
    private var current: JobTest {
        _read { yield self.tests.last ?? self.defaults }
        _modify { if self.tests.isEmpty { yield &self.defaults } else { yield &self.tests[self.tests.count - 1] } }
    }

    private mutating func readStep(_ rest: String, next: Int) throws(TestFileError) {
        guard rest.isEmpty == (self.keyword == "succeeds") else { throw self.error("invalid step") }
        switch self.keyword {
        case "job": self.current.job = rest.unquoted
        case "directory": self.current.directory = rest.unquoted
        case "param":
            let parts = rest.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            guard parts.count == 2, !parts[0].isEmpty else { throw self.error("invalid parameter") }
            self.current.parameters[parts[0].trimmed] = parts[1].trimmed.unquoted
        case "test":
            guard self.names.insert(rest).inserted else {
                throw self.error("the file already has a test with this name", help: "choose another name")
            }
            self.tests.append(self.defaults)
            (self.current.name, self.current.range) = (rest, self.range)
            (self.clock, self.watermark, self.hasEnded) = (JobTest.defaultStartTime, .min, false)
        default:
            guard !self.tests.isEmpty else { throw self.error("this step is outside a test", help: "add: test NAME") }
            try self.readTestStep(rest, next: next)
        }
    }

    private mutating func readTestStep(_ rest: String, next: Int) throws(TestFileError) {
        guard !self.hasEnded || !["input", "advance", "end"].contains(self.keyword) else {
            throw self.error("the input has already ended", help: "move this step before 'end input'")
        }
        let words = try self.words(of: rest)
        switch (self.keyword, words.first) {
        case ("input", _), ("expect", _):
            self.open = (try self.list(words[...], next: next), self.keyword == "input", self.range)
        case ("advance", _) where words.count > 2:
            try self.advance(words[0] + " " + words[1], words[2...].joined(separator: " "))
        case ("end", "input") where words.count == 1:
            self.hasEnded = true
            self.current.steps.append(TestStep(kind: .endInput, range: self.range))
        case ("fails", "with") where words.count > 1, ("succeeds", _):
            guard self.current.failure == nil, !self.current.succeeds else {
                throw self.error("the test already states how the job ends", help: "remove one of the two steps")
            }
            self.current.succeeds = rest.isEmpty
            if !rest.isEmpty { self.current.failure = (rest.dropFirst("with".count).trimmed, self.range) }
        default: throw self.error("invalid step")
        }
    }

    /// Splits a step at white space, except between double quotes.
    private func words(of text: String) throws(TestFileError) -> [String] {
        let parts = text.split(separator: "\"", omittingEmptySubsequences: false)
        guard self.keyword != "fails" else { return text.split(whereSeparator: \.isWhitespace).map(String.init) }
        guard !parts.count.isMultiple(of: 2) else { throw self.error("a quote is not closed") }
        return parts.enumerated().flatMap { index, part in
            index.isMultiple(of: 2) ? part.split(whereSeparator: \.isWhitespace).map(String.init) : [String(part)]
        }
    }

    private func list(_ words: ArraySlice<String>, next: Int) throws(TestFileError) -> RecordList {
        var (words, isExpected) = (words, self.keyword == "expect")
        var list = RecordList(name: words.popFirst() ?? "", rowBytes: next..<next)
        while let word = words.popFirst() {
            switch (word, words.popFirst()) {
            case ("as", "messages"): list.hasMessages = true
            case ("from", let path?): list.files.append(path)
            case ("in", "order") where isExpected: list.isOrdered = true
            case ("ignoring", let names?) where isExpected:
                list.ignored.formUnion(names.split(separator: ",").map(\.trimmed))
            default: throw self.error("unexpected '\(word)'")
            }
        }
        return list
    }

    private mutating func advance(_ subject: String, _ text: String) throws(TestFileError) {
        let time: Int64
        switch subject {
        case "watermark to":
            time = try self.time(text)
            guard time >= self.watermark else {
                throw self.error("the watermark cannot go back", help: "write a later time, or remove this step")
            }
            self.watermark = time
            return self.current.steps.append(TestStep(kind: .watermark(time), range: self.range))
        case "clock to": time = try self.time(text)
        case "clock by":
            guard let span = DurationText.milliseconds(text), (0...Self.timeLimit - self.clock).contains(span) else {
                throw self.error("invalid duration '\(text)'", help: "write a number and a unit, such as 90 s or 5 min")
            }
            time = self.clock + span
        default: throw self.error("invalid step")
        }
        let isFirst = self.current.steps.isEmpty
        guard time >= (isFirst ? 1 : self.clock) else {
            throw self.error(
                "the clock cannot go back",
                help: "set an earlier time after 1970 in the first step of the test"
            )
        }
        self.clock = time
        guard !isFirst else { return self.current.startTime = time }
        self.current.steps.append(TestStep(kind: .clock(time), range: self.range))
    }

    private func time(_ text: String) throws(TestFileError) -> Int64 {
        if let time = Int64(text), time.magnitude <= Self.timeLimit { return time }
        let pattern = /(\d{4})-(\d\d)-(\d\d)(?:[T ]([01]\d|2[0-3]):([0-5]\d)(?::([0-5]\d)(?:\.(\d{3}))?)?Z?)?/
        if let found = text.wholeMatch(of: pattern.asciiOnlyDigits()) {
            func number(_ digits: Substring?) -> Int64 { digits.flatMap { Int64($0) } ?? 0 }
            let date = CivilDate(year: number(found.1), month: number(found.2), day: number(found.3))
            let seconds: Int64 = number(found.4) * 3_600 + number(found.5) * 60 + number(found.6)
            if date.isValid { return (date.days * 86_400 + seconds) * 1_000 + number(found.7) }
        }
        let help = "write milliseconds since 1970, or a time in UTC such as 2026-03-01T12:00:00Z"
        throw self.error("invalid time '\(text)'", help: help)
    }
}

extension Substring {
    fileprivate var trimmed: String {
        String(self.drop(while: \.isWhitespace).reversed().drop(while: \.isWhitespace).reversed())
    }
}

extension String {
    fileprivate var unquoted: String {
        self.count > 1 && self.hasPrefix("\"") && self.hasSuffix("\"") ? String(self.dropFirst().dropLast()) : self
    }
}
