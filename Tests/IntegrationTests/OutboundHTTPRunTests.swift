import Foundation
import HTTPTestKit
import Synchronization
import Testing

/// The HTTP builtins and `http-sink`, through the binary.
@Suite struct OutboundHTTPRunTests {
    private let folder: TemporaryFolder

    init() throws { self.folder = try TemporaryFolder() }

    private func run(
        _ program: String,
        _ command: String = "run",
        _ options: [String] = []
    ) throws -> WeirProcess.Outcome {
        try self.folder.write(program, to: "job.fl")
        return try WeirProcess([command, "job.fl"] + options, in: self.folder).wait()
    }

    private func startNode(_ options: [String]) throws -> (node: WeirProcess, http: String) {
        let place = try TemporaryFolder()
        let node = try WeirProcess(["node", "--data", self.folder.file("node")] + options, in: place)
        try node.wait(until: "the node is ready") { place.hasText("results.log", "\n") }
        let words = String(decoding: try place.read("results.log"), as: UTF8.self).split(separator: " ")
        return (node, String(words[1].trimmingPrefix("http://")))
    }

    private func writeRecords(_ numbers: Range<Int>) throws {
        try self.folder.write(numbers.map { "{\"n\":\($0)}\n" }.joined(), to: "in/.new")
        try FileManager.default.moveItem(
            atPath: self.folder.file("in/.new"),
            toPath: self.folder.file("in/\(numbers.lowerBound)")
        )
    }

    private func stream(to url: String, follows: Bool = false, options: String = "") -> String {
        """
        (define-stream-processor events
          :source (distributed-files "\(self.folder.file("in"))/*" :format 'json :follow \(follows))
          :sink (http-sink "\(url)" \(options))
          :time :n
          (filter (lambda (event) true)))
        """
    }

    private static func numbers(in body: String) -> [Int] { body.split { !$0.isNumber }.compactMap { Int($0) } }

    @Test func `a program sends and receives JSON, and catches a failed call`() throws {
        let server = try ScriptedServer {
            $0.target == "/slow" ? .ignore : .json($0.body.isEmpty ? "[7]" : $0.body, status: 201)
        }

        let outcome = try self.run(
            """
            (define url "\(server.url)")
            (println (get (http-get url :query {:q "a b"}) :body))
            (define reply (http-post url {:cents 5} :headers {:x-key "k"}))
            (println (get reply :status) (get (get reply :body) :cents) (get (get reply :headers) :content-type))
            (println (get (http-request {:method :put :url url :body [1 2]}) :body))
            (println (try (http-get (str url "/slow") :timeout 20) (catch e (get e :error))))
            """
        )

        #expect(outcome.results == "[7]\n201 5 application/json\n[1 2]\nhost\n", "\(outcome.notes)")
        let requests = server.requests.prefix(3).map { "\($0.method) \($0.target)" }
        #expect(requests == ["GET /?q=a%20b", "POST /", "PUT /"])
    }

    private static let refusals: [[String]] = [
        ["run", "(distributed-transaction (lambda () CALL))", "transaction"],
        ["run", "(define-distributed-actor a :placement 'singleton :state 0 (receive ((go) CALL)))", "actor"],
        ["run", "(define-mapreduce j :input (generate) :output (stdout) :map (lambda (r) (emit 1 CALL)))", "job"],
        ["sim", "(define m (distributed-map \"m\")) CALL", "is not simulated"],
    ]

    @Test(arguments: Self.refusals)
    func `a call is refused where it could be repeated`(row: [String]) throws {
        let server = try ScriptedServer { _ in .status(200) }

        let outcome = try self.run(row[1].replacing("CALL", with: "(http-get \"\(server.url)\")"), row[0])

        let text = outcome.results + outcome.notes
        #expect(outcome.code != 0 && text.contains("http-get") && text.contains(row[2]), "\(text)")
        #expect(server.connectionCount == 0)
    }

    @Test func `the name of an HTTP builtin is still a message name`() throws {
        let outcome = try self.run(
            """
            (define-distributed-actor a :placement 'singleton :state 0 (receive ((http-get text) (println text))))
            (! (actor a) (http-get "message"))
            """
        )

        #expect(outcome.results == "message\n", "\(outcome.notes)")
    }

    @Test func `a node and its workers reach only the hosts that it allows`() throws {
        let other = try ScriptedServer { _ in .status(200) }
        let server = try ScriptedServer { $0.target == "/away" ? .redirect(307, to: other.url) : .status(200) }
        let (node, http) = try self.startNode(["--allow-hosts", "127.0.0.1:\(server.port)"])
        let options = ["--wait", "--server", http]
        try self.writeRecords(0..<3)

        for url in [other.url, server.url + "/away"] {
            for program in ["(http-get \"\(url)\")", self.stream(to: url)] {
                let outcome = try self.run(program, "submit", options)
                let text = outcome.results + outcome.notes
                #expect(outcome.code != 0 && text.contains("--allow-hosts"), "\(program): \(text)")
            }
        }
        let allowed = try self.run(self.stream(to: server.url), "submit", options)

        #expect(allowed.code == 0, "\(allowed.notes)")
        let delivered = server.requests.filter { $0.target == "/" }.flatMap { Self.numbers(in: $0.body) }
        #expect(delivered.sorted() == [0, 1, 2])
        #expect(other.connectionCount == 0)
        node.send(SIGTERM)
        _ = try node.wait()
    }

    @Test func `a restarted program repeats only the call that was in progress, with the same arguments`() throws {
        let server = try ScriptedServer { $0.number == 2 ? .ignore : .json("\($0.number)") }
        try self.folder.write(
            """
            (define (call path) (get (http-post (str "\(server.url)/" path) (uuid)) :body))
            (call (str (call "a") (call "b") (call "c")))
            """,
            to: "job.fl"
        )
        let options = ["--allow-hosts", "127.0.0.1:\(server.port)"]
        let (first, http) = try self.startNode(options)
        _ = try WeirProcess(["submit", "job.fl", "--server", http], in: self.folder).wait()
        try first.wait(until: "the third call has arrived") { server.requests.count == 3 }

        first.send(SIGKILL)
        _ = try first.wait()
        let (second, _) = try self.startNode(options)
        try second.wait(until: "the last call has arrived") { server.requests.count >= 5 }

        #expect(server.requests.map(\.target) == ["/a", "/b", "/c", "/c", "/013"])
        #expect(server.requests[2].body == server.requests[3].body)
        second.send(SIGTERM)
        _ = try second.wait()
    }

    @Test func `a sink delivers every record in order although it is killed and the server is unreliable`() throws {
        let accepted = Mutex<[Int]>([])
        let isDown = Atomic(false)
        let server = try ScriptedServer { request in
            if isDown.load(ordering: .relaxed) || request.number % 7 == 1 { return .status(503) }
            if request.number % 7 == 3 { return .close }
            accepted.withLock { $0 += Self.numbers(in: request.body) }
            return request.number % 7 == 5 ? .close : .status(200)
        }
        try self.folder.write(
            self.stream(to: server.url, follows: true, options: ":batch-records 20 :max-backoff 4"),
            to: "job.fl"
        )
        let options = ["run", "job.fl", "--state", "state", "--checkpoint-interval", "20ms", "--parallelism", "1"]

        for round in 0..<3 {
            try self.writeRecords(round * 440..<round * 440 + 400)
            let run = try WeirProcess(options + (round == 0 ? [] : ["--resume"]), in: self.folder)
            try run.wait(until: "a checkpoint covers accepted records") {
                accepted.withLock { $0.contains(round * 440 + 399) }
                    && self.folder.names(in: "state")?.contains { $0.contains("checkpoint-") } == true
            }
            // The writer takes these records, and several checkpoints are due while the server refuses them.
            isDown.store(true, ordering: .relaxed)
            let count = server.requests.count
            try self.writeRecords(round * 440 + 400..<round * 440 + 440)
            try run.wait(until: "the sink has retried") { server.requests.count > count + 40 }
            run.send(SIGKILL)
            _ = try run.wait()
            isDown.store(false, ordering: .relaxed)
        }
        let last = try WeirProcess(options + ["--resume", "--until-idle", "100ms"], in: self.folder).wait()

        var seen: Set<Int> = []
        let firstArrivals = accepted.withLock { $0 }.filter { seen.insert($0).inserted }
        #expect(last.code == 0, "\(last.notes)")
        #expect(seen == Set(0..<1_320))
        for start in [0, 440, 880] {
            let file = start..<start + 400
            #expect(firstArrivals.filter(file.contains) == Array(file))
        }
    }

    @Test func `a rejected batch fails the stream, and neither the error nor the plan shows a secret`() throws {
        let server = try ScriptedServer { _ in .status(422, "no such field") }
        try self.writeRecords(0..<3)
        let program = self.stream(to: server.url + "/hunter2", options: ":headers {:x-key \"hunter3\"}")

        let run = try self.run(program)
        let plan = try self.run(program, "explain")

        #expect(run.code != 0 && run.notes.contains("status 422 (no such field)"), "\(run.notes)")
        #expect(plan.results.contains(server.url))
        let text = run.results + run.notes + plan.results
        #expect(!text.contains("hunter"), "\(text)")
    }
}
