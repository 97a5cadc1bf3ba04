import Foundation
import Testing

/// `weir node` and its client commands, run as processes.
@Suite struct NodeRunTests {
    private let folder: TemporaryFolder

    init() throws {
        self.folder = try TemporaryFolder()
    }

    /// Starts a node, and waits for its addresses.
    private func start(_ options: [String]) throws -> (node: WeirProcess, http: String) {
        let place = try TemporaryFolder()
        let command = ["node", "--data", self.folder.file("node"), "--listen", "127.0.0.1:0"] + options
        let node = try WeirProcess(command, in: place)
        var words: [Substring] = []
        try node.wait(until: "the node is ready") {
            let line = (try? place.read("results.log")).map { String(decoding: $0, as: UTF8.self) } ?? ""
            words = line.hasSuffix("\n") ? line.split(separator: " ") : []
            return words.count > 1
        }
        return (node, String(words[1].trimmingPrefix("http://")))
    }

    @Test func `a submitted program cannot read the private files of its node by any path`() throws {
        let (node, http) = try self.start(["--http", "127.0.0.1:0"])
        try FileManager.default.createSymbolicLink(
            atPath: self.folder.file("link"),
            withDestinationPath: self.folder.file("node")
        )
        let paths = ["node/identity.json", "link/identity.json", "node/../node/metadata/state"].map(self.folder.file)

        for path in paths + ["/proc/self/environ"] {
            try self.folder.write(
                """
                (define-mapreduce job
                  :input (distributed-files "\(path)" :format 'bytes)
                  :output (distributed-path "\(self.folder.file("out"))" :overwrite true)
                  :map (lambda (chunk) (emit 1 1)))
                """,
                to: "job.fl"
            )
            let outcome = try WeirProcess(["submit", "job.fl", "--wait", "--server", http], in: self.folder).wait()
            #expect(outcome.code != 0 && outcome.results.contains("Permission denied"), "\(path): \(outcome.results)")
        }
        node.send(SIGTERM)

        #expect(try node.wait().code == 0)
    }

    @Test func `a client keeps waiting for a job when the node is killed and restarted`() throws {
        try self.folder.write((0..<400).map { "\($0)\n" }.joined(), to: "in/lines")
        try self.folder.write(
            """
            \(SlowFunction.definition)
            (define-mapreduce job
              :input (distributed-files "\(self.folder.file("in/lines"))")
              :output (distributed-path "\(self.folder.file("out"))")
              :map (lambda (line) (do (spin 20_000) (emit line 1))))
            """,
            to: "job.fl"
        )
        let (first, http) = try self.start(["--http", "127.0.0.1:0"])
        let waiting = try WeirProcess(["submit", "job.fl", "--wait", "--server", http], in: self.folder)
        try first.wait(until: "the job is running") { self.folder.names(in: "out") != nil }

        first.send(SIGKILL)
        _ = try first.wait()
        try waiting.wait(until: "the client has noticed the outage") {
            self.folder.hasText("notes.log", "still waiting for job-")
        }
        let (second, _) = try self.start(["--http", http])
        let outcome = try waiting.wait()
        second.send(SIGTERM)
        _ = try second.wait()

        #expect(outcome.code == 0, "\(outcome.notes)")
        #expect(try self.folder.lines().count == 400)
    }
}
