import ConnectorKit
import CoreTypes
import Foundation
import Testing

@testable import FilesConnector

/// Tests of growing files, as a stream's source subtask reads them.
@Suite struct FollowingReaderTests {
    private let directory = TemporaryDirectory()

    private func append(_ text: String, to name: String) throws {
        let file = try #require(FileHandle(forWritingAtPath: self.directory.file(name)))
        try file.seekToEnd()
        try file.write(contentsOf: Data(text.utf8))
        try file.close()
    }

    @Test func `each line is delivered once, when it is complete`() throws {
        try self.directory.write("one\r\ntwo\nthr", to: "a.log")
        let following = FollowingRun(self.directory.file("*.log"))

        #expect(try following.read() == ["one", "two"])
        #expect(following.areAtEnd)
        try self.append("ee\n\nfive\n", to: "a.log")
        try self.directory.write("six\n", to: ".b.log")
        #expect(try following.read() == ["three", "", "five"])
        try FileManager.default.moveItem(
            atPath: self.directory.file(".b.log"),
            toPath: self.directory.file("b.log")
        )
        #expect(try following.read() == ["six"])
        #expect(try following.read() == [])
    }

    @Test func `an unterminated last line is held back, with a warning after a delay`() throws {
        try self.directory.write("one\ntwo", to: "a.log")
        let following = FollowingRun(self.directory.file("*.log"))

        #expect(try following.read() == ["one"])
        #expect(following.warning == nil)
        #expect(try following.read() == [])
        #expect(following.warning?.contains("a.log' is unterminated") == true)
        try self.append("\n", to: "a.log")
        #expect(try following.read() == ["two"])
        #expect(following.warning == nil)
    }

    @Test func `a new run resumes after the last record of the previous run`() throws {
        try self.directory.write("one\ntwo\n", to: "a.log")
        let former = FollowingRun(self.directory.file("*.log"))
        #expect(try former.read() == ["one", "two"])
        try FileManager.default.moveItem(atPath: self.directory.file("a.log"), toPath: self.directory.file("a.log.1"))
        try self.append("three\n", to: "a.log.1")
        try self.directory.write("four\n", to: "a.log")

        let following = FollowingRun(self.directory.file("*.log"), from: former.checkpoint)

        #expect(try following.read().sorted() == ["four", "three"])
    }

    @Test func `copy-and-truncate rotation neither loses nor duplicates a line`() throws {
        let text = (0..<500).map { "line \($0)\n" }.joined()
        try self.directory.write(text, to: "a.log")
        let following = FollowingRun(self.directory.file("a.log*"))
        #expect(try following.read().count == 500)

        try self.append("last\n", to: "a.log")
        try FileManager.default.copyItem(atPath: self.directory.file("a.log"), toPath: self.directory.file("a.log.1"))
        let file = try #require(FileHandle(forWritingAtPath: self.directory.file("a.log")))
        try file.truncate(atOffset: 0)
        try self.append("first\n", to: "a.log")

        #expect(try following.read().sorted() == ["first", "last"])
    }

    private func rename(_ from: String, _ to: String) throws {
        try FileManager.default.moveItem(atPath: self.directory.file(from), toPath: self.directory.file(to))
    }

    @Test func `logs rotated several times between two scans are read, but older logs are not`() throws {
        try self.directory.write("older\n", to: "a.log.1")
        let past = Date(timeIntervalSinceNow: -3_600)
        try FileManager.default.setAttributes([.modificationDate: past], ofItemAtPath: self.directory.file("a.log.1"))
        try self.directory.write("one\n", to: "a.log")
        try self.directory.write("other\n", to: "a.log.lock")
        let environment = FollowingEnvironment(epoch: Int64(Date().timeIntervalSince1970) - 120)
        let following = FollowingRun(self.directory.file("a.log"), in: environment)
        #expect(try following.read() == ["one"])

        try self.append("two\n", to: "a.log")
        for (number, line) in ["three", "four", "five"].enumerated() {
            for old in stride(from: number + 1, to: 0, by: -1) { try self.rename("a.log.\(old)", "a.log.\(old + 1)") }
            try self.rename("a.log", "a.log.1")
            try self.directory.write(line + "\n", to: "a.log")
        }

        #expect(try following.read().sorted() == ["five", "four", "three", "two"])
        #expect(try following.read() == [])
    }

    @Test(arguments: ["copied", "compressed"])
    func `the unread rest of a log is read from a copy that no pattern matches`(how: String) throws {
        try self.directory.write("one\n", to: "a.log")
        let following = FollowingRun(self.directory.file("a.log"))
        #expect(try following.read() == ["one"])

        try self.append("two\n", to: "a.log")
        if how == "copied" {
            try FileManager.default.copyItem(
                atPath: self.directory.file("a.log"),
                toPath: self.directory.file("a.log.1")
            )
            let file = try #require(FileHandle(forWritingAtPath: self.directory.file("a.log")))
            try file.truncate(atOffset: 0)
        } else {
            let packed = try CompressedFileTests.compressed(Array("one\ntwo\n".utf8), "gzip")
            try self.directory.write(packed, to: "a.log-20240305.gz")
            try FileManager.default.removeItem(atPath: self.directory.file("a.log"))
            try self.directory.write("", to: "a.log")
        }
        try self.append("three\n", to: "a.log")

        #expect(try following.read().sorted() == ["three", "two"])
    }

    @Test func `a file is caught up only after a scan finds no new record`() throws {
        try self.directory.write("", to: "a.log")
        let following = FollowingRun(self.directory.file("*.log"))

        let states = try ["one\n", "two\n", "", "thr", "ee\n", ""].map { text in
            try self.append(text, to: "a.log")
            _ = try following.read()
            return following.areCaughtUp
        }

        #expect(states == [false, false, true, true, false, true])
    }

    @Test func `a complete JSON object needs no trailing newline`() throws {
        try self.directory.write("{\"a\":\"}\"}", to: "a.json")
        try self.directory.write("{\"b\":{}", to: "b.json")
        let following = FollowingRun(self.directory.file("*.json"), .json)

        #expect(try following.read() == ["{\"a\":\"}\"}"])
        try self.append("\n", to: "a.json")
        try self.append("}\n\n", to: "b.json")
        #expect(try following.read() == ["{\"b\":{}}"])
        #expect(following.areAtEnd)
    }

    @Test(arguments: ["{\n  \"a\": 1\n}\n", "[\n{\"a\":1}\n]"])
    func `a multi-line JSON document is rejected, with a command that converts it to lines`(text: String) throws {
        try self.directory.write(text, to: "a.json")
        let following = FollowingRun(self.directory.file("*.json"), .json)

        let error = #expect(throws: ConnectorError.self) { try following.read() }

        #expect(error?.message.contains("jq -c") == true)
    }

    @Test func `CSV records carry their header and keep quoted newlines`() throws {
        try self.directory.write("day,note\n1,\"a\nb\"\n2,c\n", to: "a.csv")
        let former = FollowingRun(self.directory.file("*.csv"), .csv(hasHeader: true))
        #expect(try former.read() == ["day,note\n1,\"a\nb\"", "day,note\n2,c"])

        try self.append("3,d\n", to: "a.csv")
        #expect(try former.read() == ["day,note\n3,d"])
        try self.append("4,e\n", to: "a.csv")
        let following = FollowingRun(self.directory.file("*.csv"), .csv(hasHeader: true), from: former.checkpoint)
        #expect(try following.read() == ["day,note\n4,e"])
    }

    @Test(arguments: ["Report of March\n\nuser,pieces\nann,3\nbob,4\n", "sep=;\nuser;pieces\nann;3\n"])
    func `a CSV file that does not start with its header is rejected, quoting the first line`(text: String) throws {
        try self.directory.write(text, to: "a.csv")
        let following = FollowingRun(self.directory.file("*.csv"), .csv(hasHeader: true))

        let error = #expect(throws: ConnectorError.self) { try following.read() }

        let first = text.prefix { $0 != "\n" }
        #expect(
            error?.message.contains("the line '\(first)' precedes the column names") == true,
            "\(String(describing: error))"
        )
    }

    @Test func `a CSV file with another separator is rejected with the option`() throws {
        try self.directory.write("id;price\n1;1,50\n2;2,75\n", to: "a.csv")
        let following = FollowingRun(self.directory.file("*.csv"), .csv(hasHeader: true))

        let error = #expect(throws: ConnectorError.self) { try following.read() }

        #expect(error?.message.contains("set :separator") == true)
    }

    @Test func `a single-column CSV file may have separators in its values`() throws {
        try self.directory.write("name\nAnn\n\"B, Carl\"\nD; E\n", to: "a.csv")
        let following = FollowingRun(self.directory.file("*.csv"), .csv(hasHeader: true))

        #expect(try following.read() == ["name\nAnn", "name\n\"B, Carl\"", "name\nD; E"])
    }

    @Test func `the title of a split is only the file's path`() throws {
        try self.directory.write("one\n", to: "a.log")
        let pattern = self.directory.file("*.log")
        let source = FollowingSource(patterns: [pattern], isRecursive: nil, encoding: nil, ends: .lines)

        let names = try source.discoverSplits().map(\.name)

        #expect(names.first?.hasPrefix(self.directory.file("a.log#")) == true)
        #expect(names.map { source.title(ofSplit: $0) } == [self.directory.file("a.log")])
    }

    @Test func `a compressed file that is still being written yields each line once`() throws {
        let bytes = try CompressedFileTests.compressed(CompressedFileTests.makeText(lineCount: 3_000), "gzip")
        try self.directory.write("", to: "a.gz")
        let following = FollowingRun(self.directory.file("*.gz"))
        try self.directory.write(Array(bytes.prefix(bytes.count / 2)), to: "a.gz")
        let first = try following.read()

        try self.directory.write(bytes, to: "a.gz")
        let second = try following.read()

        #expect(first.count + second.count == 3_000)
        #expect(Set(first + second).count == 3_000)
    }

    @Test func `paused files are read when they are resumed`() throws {
        try self.directory.write("one\n", to: "a.log")
        let following = FollowingRun(self.directory.file("*.log"))
        #expect(try following.read() == ["one"])

        try following.pause(true)
        try self.append("two\n", to: "a.log")
        #expect(try following.read() == [])
        try following.pause(false)

        #expect(try following.read() == ["two"])
    }

    @Test func `a missing directory is an error, but one without matching files is not`() throws {
        let missing = FollowingSource(
            patterns: [self.directory.file("none/*.json")],
            isRecursive: nil,
            encoding: nil,
            ends: .json
        )
        let empty = FollowingSource(
            patterns: [self.directory.file("*.json")],
            isRecursive: nil,
            encoding: nil,
            ends: .json
        )
        try self.directory.write("", to: "other")

        let error = #expect(throws: ConnectorError.self) { try missing.discoverSplits() }

        #expect(error?.message.contains("there is no directory '\(self.directory.file("none"))'") == true)
        #expect(try empty.discoverSplits().map { FileBookmark($0)?.isRetired } == [true])
    }
}
