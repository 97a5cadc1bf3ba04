import Foundation
import Testing

/// Streams that follow growing files, and runs that read a pipe.
@Suite struct FollowedFilesRunTests {
    private let folder: TemporaryFolder

    init() throws {
        self.folder = try TemporaryFolder()
        try self.folder.write(
            """
            (define-stream-processor events
              :source (distributed-files "in/*.json*" :format 'json :follow true)
              :sink (distributed-path "out" :format 'json)
              :time :ts
              (filter (lambda (event) (> (get event :n) 0))))
            """,
            to: "job.fl"
        )
    }

    private static func line(_ number: Int) -> String { #"{"ts":\#(1_700_000_000_000 + number),"n":\#(number)}"# }

    private static func lines(_ numbers: ClosedRange<Int>) -> String {
        numbers.map { self.line($0) + "\n" }.joined()
    }

    private func append(_ text: String, to name: String) throws {
        let file = try #require(FileHandle(forWritingAtPath: self.folder.file(name)))
        try file.seekToEnd()
        try file.write(contentsOf: Data(text.utf8))
        try file.close()
    }

    private func move(_ from: String, _ to: String) throws {
        try FileManager.default.moveItem(atPath: self.folder.file(from), toPath: self.folder.file(to))
    }

    private func isWritten(_ count: Int) -> Bool { (try? self.folder.lines().count) == count }

    @Test func `each line of a growing, rotated log is processed once, whenever the stream is killed`() throws {
        let options = ["run", "job.fl", "--state", "state", "--checkpoint-interval", "50ms"]
        try self.folder.write(Self.lines(1...1_000), to: "in/app.json")
        let first = try WeirProcess(options, in: self.folder)
        try first.wait(until: "the existing lines are written") { self.isWritten(1_000) }
        first.send(SIGKILL)
        _ = try first.wait()

        try self.append(Self.lines(1_001...1_500), to: "in/app.json")
        try self.move("in/app.json", "in/app.json.1")
        try self.folder.write(Self.lines(1_501...2_000), to: "in/app.json")
        let second = try WeirProcess(options + ["--resume"], in: self.folder)
        try second.wait(until: "the lines appended in the meantime are read") { self.isWritten(2_000) }
        try self.folder.write(Self.lines(2_001...2_001), to: "in/.new")
        try self.move("in/.new", "in/new.json")
        try second.wait(until: "the new file is read") { self.isWritten(2_001) }
        second.send(SIGKILL)
        _ = try second.wait()
        let last = try WeirProcess(options + ["--resume", "--until-idle", "100ms"], in: self.folder).wait()

        #expect(last.code == 0, "\(last.notes)")
        #expect(try self.folder.lines() == (1...2_001).map(Self.line).sorted())
    }

    @Test(arguments: [
        "(define-mapreduce j :input (stdin) :output (distributed-path \"out\") :map (lambda (line) (emit line 1)))",
        """
        (define-stream-processor s :source (stdin :format 'json) :time :ts :sink (distributed-path "out" :format 'json)
          (filter (lambda (event) true)))
        """,
    ])
    func `piped input is read to its end`(program: String) throws {
        try self.folder.write(program, to: "pipe.fl")
        try self.folder.write(Self.lines(1...20_000) + Self.line(20_001), to: "input")
        let input = try #require(FileHandle(forReadingAtPath: self.folder.file("input")))

        let outcome = try WeirProcess(["run", "pipe.fl"], in: self.folder, input: input).wait()

        #expect(outcome.code == 0, "\(outcome.notes)")
        let lines = try self.folder.lines().map { $0.split(separator: "\t").first.map { String($0) } ?? "" }
        #expect(lines == (1...20_001).map(Self.line).sorted())
    }

    @Test func `an output path that looks like a URL, a Windows path or a variable is refused`() throws {
        try self.folder.write("a\n", to: "input")
        try self.folder.write(
            """
            (define-mapreduce j
              :input (distributed-files "input")
              :output (distributed-path (param "out"))
              :map (lambda (line) (emit line 1)))
            """,
            to: "job.fl"
        )

        for out in ["wasb://bucket/out", "viewfs://name/out", "C:\\out", "$HOME/out"] {
            let outcome = try self.folder.run("-D", "out=\(out)")
            #expect(outcome.code != 0)
            #expect(outcome.notes.contains(out), "\(outcome.notes)")
        }
        let home = try WeirProcess(
            ["run", "job.fl", "-D", "out=~/out"],
            in: self.folder,
            environment: ["HOME": self.folder.file("home")]
        )
        #expect(try home.wait().code == 0)

        #expect(self.folder.names(in: "home/out")?.contains("_SUCCESS") == true)
        let names = try FileManager.default.contentsOfDirectory(atPath: self.folder.path)
        #expect(Set(names) == ["home", "input", "job.fl", "notes.log", "results.log"])
    }
}
