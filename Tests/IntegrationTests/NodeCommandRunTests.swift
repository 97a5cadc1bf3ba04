import Foundation
import Testing

/// The information about jobs that client commands obtain from a node.
@Suite struct NodeCommandRunTests {
    private let folder: TemporaryFolder

    init() throws {
        self.folder = try TemporaryFolder()
    }

    /// Starts a node, and waits for its address.
    private func start() throws -> (node: WeirProcess, http: String) {
        let place = try TemporaryFolder()
        let options = ["--data", self.folder.file("node"), "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0"]
        let node = try WeirProcess(["node"] + options, in: place)
        try node.wait(until: "the node is ready") { place.hasText("results.log", "\n") }
        // ready http://HOST:PORT node 1 at HOST:PORT
        let words = String(decoding: try place.read("results.log"), as: UTF8.self).split(separator: " ")
        return (node, String(words[1].trimmingPrefix("http://")))
    }

    /// Runs a command against the node and returns its outcome.
    private func ask(_ http: String, _ arguments: String...) throws -> WeirProcess.Outcome {
        try WeirProcess(arguments + ["--server", http], in: try TemporaryFolder()).wait()
    }

    @Test func `a stream that fails repeatedly reports the failing record to a later client`() throws {
        try self.folder.write("{\"ts\":1700000000000}\n", to: "in/events.json")
        try self.folder.write(
            """
            (define-stream-processor events
              :source (distributed-files "\(self.folder.file("in"))/*" :format 'json :follow true)
              :sink (distributed-path "\(self.folder.file("out"))" :format 'json)
              :time :ts
              (filter (lambda (event) true)))
            """,
            to: "stream.fl"
        )
        let (node, http) = try self.start()
        let submitted = try self.ask(
            http,
            "submit",
            self.folder.file("stream.fl"),
            "--checkpoint-interval",
            "100ms",
            "--restarts",
            "1000"
        )
        let job = String(submitted.results.dropLast())
        try node.wait(until: "a checkpoint exists") { (try? self.folder.lines().count) == 1 }

        let file = try #require(FileHandle(forWritingAtPath: self.folder.file("in/events.json")))
        try file.seekToEnd()
        try file.write(contentsOf: Data("oops {not json\n".utf8))
        var text = ""
        // The reason arrives through the log, shortly after the run ends.
        try node.wait(until: "the job has restarted and reports why") {
            text = (try? self.ask(http, "job", job).results) ?? ""
            return text.contains(" restart") && text.contains("offset 21")
        }
        let list = try self.ask(http, "jobs", "--state", "failing").results
        let why = try self.ask(http, "why", job).results
        _ = try self.ask(http, "cancel", job)
        node.send(SIGTERM)
        _ = try node.wait()

        #expect(text.contains("cannot decode the record at"), "\(text)")
        #expect(text.contains("in/events.json") && text.contains("offset 21"), "\(text)")
        #expect(why.contains("offset 21"), "\(why)")
        let words = list.split(whereSeparator: \.isWhitespace).joined(separator: " ")
        #expect(list.contains("\(job)  running, failing") && words.contains("offset 21"), "\(list)")
    }

    @Test func `a program that resumes from a job inherits its parameters`() throws {
        try self.folder.write("{\"ts\":1700000000000}\n", to: "in/events.json")
        try self.folder.write(
            """
            (define-stream-processor events
              :source (distributed-files (param "in") :format 'json :follow true)
              :sink (distributed-path "\(self.folder.file("out"))" :format 'json)
              :time :ts
              (filter (lambda (event) true)))
            """,
            to: "stream.fl"
        )
        let (node, http) = try self.start()
        let input = "in=\(self.folder.file("in"))/*"
        let program = self.folder.file("stream.fl")
        let first = try self.ask(http, "submit", program, "-D", input, "--checkpoint-interval", "100ms").results
            .dropLast()
        try node.wait(until: "a checkpoint exists") { (try? self.folder.lines().count) == 1 }
        _ = try self.ask(http, "cancel", String(first))
        _ = try self.ask(http, "job", String(first), "--wait")

        let second = try self.ask(http, "submit", program, "--from", String(first), "--checkpoint-interval", "100ms")
        try self.folder.write("{\"ts\":1700000000001}\n", to: "in/.more")
        try FileManager.default.moveItem(
            atPath: self.folder.file("in/.more"),
            toPath: self.folder.file("in/more.json")
        )
        try node.wait(until: "the new file is read") { (try? self.folder.lines().count) == 2 }
        _ = try self.ask(http, "cancel", String(second.results.dropLast()))
        node.send(SIGTERM)

        #expect(try node.wait().code == 0)
    }

    @Test func `the standard output of a batch job goes to its results and not to the node's log`() throws {
        try self.folder.write((0..<50).map { "word\($0)\n" }.joined(), to: "in/words")
        try self.folder.write(
            """
            (define-mapreduce words
              :input (distributed-files "\(self.folder.file("in/words"))")
              :output (stdout)
              :map (lambda (line) (emit line 1)))
            """,
            to: "job.fl"
        )
        let (node, http) = try self.start()

        let submitted = try self.ask(http, "submit", self.folder.file("job.fl"), "--wait")
        let job = try #require(submitted.results.split(separator: " ").first)
        let results = try self.ask(http, "results", String(job))
        node.send(SIGTERM)
        let log = try node.wait()

        #expect(submitted.code == 0, "\(submitted.notes)")
        #expect(results.results.split(separator: "\n").count == 50, "\(results.notes)")
        #expect(results.results.contains("word7\t1\n"))
        #expect(!(log.results + log.notes).contains("word7"))
    }

    @Test func `if a node is down, the next one in the list is tried`() throws {
        let port = try ClosedPort()
        let (node, http) = try self.start()

        let outcome = try self.ask("127.0.0.1:\(port.number),\(http)", "nodes")
        let alone = try self.ask("127.0.0.1:\(port.number)", "nodes")
        node.send(SIGTERM)
        _ = try node.wait()

        #expect(outcome.code == 0, "\(outcome.notes)")
        #expect(alone.code == 3 && alone.notes.contains("connection refused"))
    }
}
