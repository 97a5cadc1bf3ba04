import Foundation
import Testing

/// Maps, queues and actors as the sinks, sources and tables of jobs, through the binary.
@Suite struct StoreConnectorRunTests {
    private let folder: TemporaryFolder

    init() throws { self.folder = try TemporaryFolder() }

    private func run(
        _ program: String,
        _ options: [String] = [],
        failpoint: String? = nil
    ) throws -> WeirProcess.Outcome {
        try self.folder.write(program, to: "job.fl")
        let environment = failpoint.map { ["WEIR_FAILPOINT": $0] } ?? [:]
        return try WeirProcess(["run", "job.fl"] + options, in: self.folder, environment: environment).wait()
    }

    private func output(_ program: String, _ options: [String] = []) throws -> String {
        let outcome = try self.run(program, options)
        #expect(outcome.code == 0, "\(outcome.notes)")
        return outcome.results
    }

    private static let resuming = ["--state", "state", "--resume", "--until-idle", "100ms"]

    @Test(arguments: [[], ["--processes", "2"]])
    func `a batch job looks up a map, and sets and removes entries of another`(options: [String]) throws {
        try self.folder.write("a b\nb c\n", to: "in")
        let program = """
            (define totals (distributed-map "totals"))
            (define weights (distributed-map "weights"))
            (put! totals "c" 9)
            (put! weights "b" 10)
            (define-mapreduce count :input (distributed-files "in") :output totals
              :map (lambda (line) (for (word (split line " ")) (emit word (lookup weights word 1))))
              :reduce (lambda (word counts) (emit word (if (= word "c") nil {:sum (sum counts) :kind :word}))))
            (await (submit-job count))
            (println (keys totals) (get (get totals "b") :sum) (keyword? (get (get totals "a") :kind)))
            """

        #expect(try self.output(program, options) == "[\"a\" \"b\"] 20 true\n")
    }

    @Test func `a stream sends its records to the actors of their keys before the program ends`() throws {
        let program = """
            (define-distributed-actor total :placement 'keyed :state 0
              (receive ((add n) (when (= (+ state n) 50) (println key "is full")) (become (+ state n)))))
            (define-stream-processor feed :source (generate :records 100 :format 'json) :sink total :time :time
              (key-by (lambda (event) (mod (get event :id) 2)))
              (map (lambda (event) ['add 1])))
            """

        let lines = try self.output(program).split(separator: "\n").sorted()

        #expect(lines == ["0 is full", "1 is full"])
    }

    @Test(arguments: ["part-committed:1", "part-committed:3", "sinks-committed", "manifest-written"])
    func `a stream that is killed during a delivery writes each record once`(failpoint: String) throws {
        let program = """
            (define (wait steps) (when (> steps 0) (wait (- steps 1))))
            (define-stream-processor ids :source (generate :records 9000 :format 'json) :time :time
              :sink (distributed-queue "ids")
              (map (lambda (event) (wait (parse-int (param "steps" "0"))) (get event :id))))
            """
        let reader = """
            (define-stream-processor read :source (distributed-queue "ids") :sink (stdout))
            """
        let options = ["--state", "state", "--resume", "--checkpoint-interval", "50ms"]
        // Only a periodic checkpoint reaches the last two failpoints, so the first run must be slow.
        let delay = failpoint.hasPrefix("part") ? [] : ["-Dsteps=50000"]
        #expect(try self.run(program, options + delay, failpoint: failpoint).code != 0)

        _ = try self.output(program, options)

        let ids = try self.output(reader, Self.resuming).split(separator: "\n").compactMap { Int($0) }
        #expect(ids.sorted() == Array(0..<9_000))
    }

    @Test func `the items of a queue stay until a checkpoint covers them`() throws {
        let fill = "(for (n [1 2 3]) (enqueue! (distributed-queue \"q\") n))"
        let stream =
            "(define-stream-processor read :source (distributed-queue \"q\") :sink (distributed-queue \"out\"))"
        let take =
            "(println (map (lambda (name) (dequeue! (distributed-queue name))) [\"q\" \"out\" \"out\" \"out\" \"out\"]))"
        _ = try self.output(fill, ["--state", "state"])
        #expect(try self.run(stream, Self.resuming, failpoint: "outbox-written").code != 0)

        _ = try self.output(stream, Self.resuming)

        #expect(try self.output(take, ["--state", "state"]) == "[nil 1 2 3 nil]\n")
    }

    @Test(arguments: [[], ["--processes", "2", "--parallelism", "2"]])
    func `changes start with a snapshot and resume with what changed meanwhile`(options: [String]) throws {
        let stream = "(define-stream-processor read :source (changes (distributed-map \"m\")) :sink (stdout))"
        _ = try self.output("(put! (distributed-map \"m\") \"a\" 1)", ["--state", "state"])
        let first = try self.output(stream, Self.resuming + options)

        _ = try self.output("(define m (distributed-map \"m\")) (put! m 7 [2]) (remove! m :a)", ["--state", "state"])
        let second = try self.output(stream, Self.resuming + options)

        #expect(first == "{\"key\":\"a\",\"value\":1}\n")
        #expect(second == "{\"key\":7,\"value\":[2]}\n{\"key\":\"a\",\"value\":null}\n")
    }

    @Test func `a stream fails if the changes that it needs have exceeded their quota`() throws {
        let stream = "(define-stream-processor read :source (changes (distributed-map \"m\") :retain \"1MiB\"))"
        let writer = """
            (define value (join (map str (range 40000)) ""))
            (for (n (range 8)) (put! (distributed-map "m") n value))
            """
        _ = try self.output(stream, Self.resuming)
        _ = try self.output(writer, ["--state", "state"])

        let outcome = try self.run(stream, Self.resuming)

        #expect(outcome.code != 0 && outcome.results.isEmpty)
        #expect(
            outcome.notes.contains("the changes that this stream has not read yet are no longer available"),
            "\(outcome.notes)"
        )
    }

    @Test func `lookup follows the changes of a map while a stream runs`() throws {
        let program = """
            (define m (distributed-map "m"))
            (define in (distributed-queue "in"))
            (define out (distributed-queue "out"))
            (define-stream-processor read :source in :sink out (map (lambda (key) (lookup m key "none"))))
            (define job (submit-job read))
            (define (ask) (enqueue! in "k") (dequeue! out :wait "20 s"))
            (define (until value) (if (= (ask) value) (println value) (until value)))
            (until "none")
            (put! m "k" "new")
            (until "new")
            (remove! m "k")
            (until "none")
            (job:cancel job)
            """

        #expect(try self.run(program).results == "none\nnew\nnone\n")
    }

    @Test func `a simulation of a batch job compares the records that it would write to a map`() throws {
        let program = """
            (define-mapreduce ones :input (generate :records 300 :format 'json) :output (distributed-map "m")
              :map (lambda (event) (emit (get event :id) (lookup (distributed-map "other") 1 10))))
            """
        try self.folder.write(program, to: "job.fl")

        let outcome = try WeirProcess(["sim", "job.fl", "--runs", "3"], in: self.folder).wait()

        #expect(outcome.code == 0, "\(outcome.results)")
    }

    @Test func `a stream resumes from the feed, the reader and the partial marker that a release has left`() throws {
        let released = URL(filePath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
        let archive = released.appending(path: "Released/store-connectors/data.tar.xz").path
        try Process.run(URL(filePath: "/usr/bin/env"), arguments: ["tar", "xf", archive, "-C", self.folder.path])
            .waitUntilExit()

        _ = try self.output(String(decoding: try self.folder.read("copy.fl"), as: UTF8.self), Self.resuming)

        let reader = "(define-stream-processor read :source (distributed-queue \"out\"))"
        let numbers = try self.output(reader, Self.resuming).split(separator: "\n").compactMap { Int($0) }
        #expect(numbers.sorted() == Array(0..<5_020))
    }

    static let refusals: [(source: String, sink: String, message: String)] = [
        ("(distributed-map \"m\")", "(stdout)", "(changes MAP)"),
        ("(changes (distributed-queue \"q\"))", "(stdout)", "changes needs a distributed map"),
        ("(changes (distributed-map \"m\") :retain 5)", "(stdout)", ":retain needs a size"),
        ("(changes (distributed-map \"m\" :consistency 'eventual))", "(stdout)", "'strong"),
        ("(distributed-queue \"q\")", "(distributed-map \"m\" :consistency 'eventual)", "'strong"),
        ("(distributed-queue \"q\")", "'missing", "no other program exports one"),
        ("(distributed-queue \"q\")", "(stdout) :late (distributed-queue \"late\")", "the sink of :late cannot be"),
        ("(generate :records 1 :format 'json) :time :time", "(distributed-map \"m\")", "a record has no key"),
    ]

    @Test(arguments: Self.refusals)
    func `a misused source or sink is refused with advice`(source: String, sink: String, message: String) throws {
        let outcome = try self.run("(define-stream-processor job :source \(source) :sink \(sink))", ["--no-state"])

        #expect(outcome.code != 0 && outcome.notes.contains(message), "\(outcome.notes)")
    }
}
