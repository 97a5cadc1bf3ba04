import Foundation
import Testing

/// Unreadable inputs.
///
/// The run fails, reports the file and a remedy, and leaves no output.
@Suite struct InputFaultTests {
    private let folder: TemporaryFolder

    init() throws {
        self.folder = try TemporaryFolder()
        try self.folder.write("a b a\n", to: "in/text")
    }

    @Test func `a pattern that matches no files reports how much of the path exists`() throws {
        try self.folder.writeWordCount(input: "in/*.txt")

        try self.expectFailure([
            "no file matches 'in/*.txt'", "the directory 'in' has no matching entry", "check the path",
        ])
    }

    @Test func `an empty directory is distinguished from a missing one`() throws {
        try FileManager.default.createDirectory(atPath: self.folder.file("empty"), withIntermediateDirectories: true)
        try self.folder.writeWordCount(input: "empty")

        try self.expectFailure(["cannot read 'empty': the directory contains no files", "specify another directory"])
    }

    @Test func `a file that is reached through several names is read once`() throws {
        try FileManager.default.createSymbolicLink(
            atPath: self.folder.file("link"),
            withDestinationPath: self.folder.file("in/text")
        )
        try self.folder.writeWordCount(input: "in/*\" \"link\" \"in/../in/text\" \"\(self.folder.file("in/text"))")

        let outcome = try self.folder.run()

        #expect(outcome.code == 0)
        #expect(try self.folder.lines() == ["a\t2", "b\t1"])
    }

    @Test func `data after the end of a gzip stream is an error even if records may be skipped`() throws {
        try self.folder.write(self.folder.compressed("a b\n", "gzip") + Array("garbage".utf8), to: "in/text")
        try self.folder.writeJob(map: "(emit line 1)", options: ":on-error 'skip")

        try self.expectFailure(["cannot decompress 'in/text' (gzip)", "fetch the file again"])
    }

    @Test func `a path with a missing directory reports that directory`() throws {
        try self.folder.writeWordCount(input: "in/books/*.txt")

        try self.expectFailure(["no file matches 'in/books/*.txt'", "'in/books' is not a directory", "check the path"])
    }

    @Test(
        .enabled(
            if: FileManager.default.isExecutableFile(atPath: "/usr/bin/setpriv") || geteuid() != 0,
            "setpriv is not installed"
        )
    )
    func `a file without read permission is reported`() throws {
        try self.folder.writeWordCount()
        unsafe chmod(self.folder.file("in/text"), 0)
        // Root can read every file unless these capabilities are dropped.
        let prefix = geteuid() == 0 ? ["/usr/bin/setpriv", "--bounding-set=-dac_override,-dac_read_search"] : []

        try self.expectFailure(
            ["cannot read 'in/text'", "Permission denied (EACCES)", "check the permissions"],
            prefix: prefix
        )
    }

    @Test func `a directory that a wildcard matches is an error`() throws {
        try self.folder.write("not counted\n", to: "in/directory/text")
        try self.folder.writeWordCount()

        try self.expectFailure(["it also matches the directory 'in/directory'", ":recursive true"])
    }

    @Test func `with :recursive false, directories are skipped without a warning`() throws {
        try self.folder.write("not counted\n", to: "in/directory/text")
        try self.folder.write(
            """
            (define-mapreduce job
              :input (distributed-files "in/*" :recursive false)
              :output (distributed-path "out")
              :map (lambda (line) (emit line 1)))
            """,
            to: "job.fl"
        )

        let outcome = try self.folder.run()

        #expect(outcome.code == 0)
        #expect(!outcome.notes.contains("warning"))
    }

    @Test func `a wildcard that matches only directories reports how to read them`() throws {
        try self.folder.write("not counted\n", to: "in/directory/text")
        try self.folder.writeWordCount(input: "in/d*")

        try self.expectFailure(["no file matches 'in/d*', only directories", "'in/directory'", ":recursive true"])
    }

    @Test(arguments: ["gzip", "zstd"])
    func `a truncated file is reported with the byte at which it ends`(format: String) throws {
        let text = (0..<20_000).map { "\($0 &* 2_654_435_761)\n" }.joined()
        let whole = try self.folder.compressed(text, format)
        try self.folder.write(whole.prefix(whole.count / 2), to: "in/text")
        try self.folder.writeWordCount()

        try self.expectFailure([
            "cannot decompress 'in/text' (\(format))", "is truncated at byte \(whole.count / 2) of the file",
            "check it with '\(format) --test'",
        ])
    }

    @Test(arguments: [("gz", [0x1F, 0x8B, 8]), ("zst", [0x28, 0xB5, 0x2F])], 1...3)
    func `a compressed file truncated within its magic number is not read as text`(
        file: (ending: String, bytes: [UInt8]),
        count: Int
    ) throws {
        try self.folder.write(file.bytes.prefix(count), to: "in/text.\(file.ending)")
        try self.folder.writeWordCount(input: "in/*.\(file.ending)")

        try self.expectFailure([
            "cannot decompress 'in/text.\(file.ending)'", "is truncated at byte \(count) of the file",
        ])
    }

    @Test func `a short or empty file with the extension of a compressed file is read as text`() throws {
        try self.folder.write("a\n", to: "in/text.gz")
        try self.folder.write("", to: "in/empty.gz")
        try self.folder.write("", to: "in/empty.zst")
        try self.folder.writeWordCount(input: "in/*.*")

        try self.folder.summary()

        #expect(try self.folder.lines() == ["a\t1"])
    }

    @Test func `a column that is missing from the header is reported with the nearest name`() throws {
        try self.folder.write("user,cents\nann,5\n", to: "in/text")
        try self.folder.writeJob(map: "(emit (get line :usr) 1)", options: ":format (csv :header true)")

        try self.expectFailure(["in/text: there is no column 'usr'", "'user', 'cents'", "did you mean 'user'?"])
    }

    @Test func `a malformed CSV record is reported with its line`() throws {
        try self.folder.write("x,y\n1,2\n\"a\nb\",3\n4\n", to: "in/text")
        try self.folder.writeJob(map: #"(emit (get line "x") 1)"#, options: ":format (csv :header true)")

        try self.expectFailure([
            "line 5 of in/text, offset 16", "the record has 1 field", "set :short-rows true", "record: 4",
        ])
    }

    @Test(arguments: [("true", 2), ("false", 3)])
    func `a CSV file whose lines end in a carriage return alone is read`(header: String, count: Int) throws {
        try self.folder.write("x,y\r1,2\r3,4\r", to: "in/text")
        try self.folder.writeJob(map: #"(emit "rows" 1)"#, options: ":format (csv :header \(header))")

        try self.folder.summary()

        #expect(try self.folder.lines() == ["rows\t\(count)"])
    }

    @Test func `a number outside the range of floats is an error at its byte, even if it is unused`() throws {
        try self.folder.write("{\"x\":1}\n{\"x\":2,\"y\":1e400}\n", to: "in/text")
        try self.folder.writeJob(map: #"(emit (get line "x") 1)"#, options: ":format 'json")

        try self.expectFailure(["in/text", "byte 11 of the JSON text: expected a number within the range of floats"])
    }

    @Test func `a record that is not JSON is reported with its offset`() throws {
        try self.folder.write("{\"a\": 1}\n{\"a\": \n", to: "in/text")
        try self.folder.writeJob(map: "(emit (get line :a) 1)", options: ":format 'json")

        try self.expectFailure(["in/text, offset 9", ":on-error 'skip"])
    }

    /// Runs the job and checks that it fails with a message that contains `pieces`.
    private func expectFailure(
        _ pieces: [String],
        prefix: [String] = [],
        sourceLocation: SourceLocation = #_sourceLocation
    ) throws {
        let outcome = try self.folder.run(prefix: prefix)

        #expect(outcome.code == 1, sourceLocation: sourceLocation)
        expect(outcome.notes, contains: ["job failed after"] + pieces, sourceLocation: sourceLocation)
        #expect(self.folder.isWithoutOutput, sourceLocation: sourceLocation)
    }
}
