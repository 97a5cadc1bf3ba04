import Foundation
import Testing

/// Observability of running and stopped streams, early results, and split alignment.
@Suite struct StreamOperationTests {
    private let folder: TemporaryFolder
    private let events = ShopEvents(count: 4_000, seed: 2)

    init() throws {
        self.folder = try TemporaryFolder()
        try self.folder.write(self.events.lines, to: "in/events.jsonl")
        try self.folder.write(ShopEvents.program(), to: "job.fl")
    }

    private func writeSlowJob(stepsPerRecord: Int = 3_000) throws {
        let steps = "(filter (lambda (e) (spin \(stepsPerRecord))))"
        try self.folder.write(SlowFunction.definition + ShopEvents.program(steps: steps), to: "job.fl")
    }

    /// The options that resume if a checkpoint exists, and otherwise start from the beginning.
    private var resuming: [String] {
        let hasState = (self.folder.names(in: "state/shop") ?? []).contains { $0.hasSuffix("/manifest") }
        return hasState ? ["--resume"] : ["--overwrite"]
    }

    private func hasStatus(_ state: String) -> Bool {
        let text = (try? self.folder.read("state/shop/status")).map { String(decoding: $0, as: UTF8.self) }
        return text?.contains("state \(state)\n") ?? false
    }

    @Test func `a stream reports the effect of SIGTERM, and weir why reports its state before and after`() throws {
        try self.writeSlowJob()
        let process = try WeirProcess(["run", "job.fl", "--state", "state"], in: self.folder)
        try process.wait(until: "the status file exists") { self.hasStatus("running") }
        let elsewhere = try TemporaryFolder()
        let asked = try WeirProcess(["why", self.folder.file("state")], in: elsewhere).wait()
        process.send(SIGTERM)
        let outcome = try process.wait()
        let after = try WeirProcess(["why", self.folder.file("state/shop")], in: elsewhere).wait()

        #expect(asked.code == 0 && asked.results.hasPrefix("shop: running\n"), "\(asked.results)\(asked.notes)")
        #expect(outcome.code == 0)
        expect(
            outcome.notes,
            contains: ["stopping after a final checkpoint (savepoint); press Ctrl-C again to exit immediately"]
        )
        #expect(after.results.hasPrefix("shop: finished\n  the stream has ended: finished\n  TOTALS"))
    }

    @Test func `a savepoint copied from a running stream can be resumed from`() throws {
        let events = ShopEvents(count: 20_000, seed: 5)
        try self.folder.write(events.lines, to: "in/events.jsonl")
        try self.writeSlowJob(stepsPerRecord: 500)
        let options = ["--state", "state", "--checkpoint-interval", "20ms", "--retained-checkpoints", "1"]
        let process = try WeirProcess(["run", "job.fl", "--parallelism", "1"] + options, in: self.folder)
        let elsewhere = try TemporaryFolder()
        try process.wait(until: "there is a checkpoint") {
            (self.folder.names(in: "state/shop") ?? []).contains { $0.hasSuffix("/manifest") }
        }
        process.send(SIGSTOP)
        let copied = try WeirProcess(
            ["savepoint", self.folder.file("state/shop"), elsewhere.file("kept/shop")],
            in: elsewhere
        ).wait()
        let again = try WeirProcess(
            ["savepoint", self.folder.file("state/shop"), elsewhere.file("kept/shop")],
            in: elsewhere
        ).wait()
        process.send(SIGKILL)
        process.send(SIGCONT)
        _ = try process.wait()
        let savepoint = copied.results.trimmingCharacters(in: .newlines)
        #expect(again.code == 1)
        expect(again.notes, contains: ["already exists; specify another directory"])

        #expect(copied.code == 0, "\(copied.notes)")
        try self.folder.write(ShopEvents.program(), to: "job.fl")

        for beginning in [savepoint, elsewhere.file("kept")] {
            let resumed = try self.folder.run("--from", beginning, "--overwrite")
            let rest = try self.folder.lines()

            #expect(resumed.code == 0, "\(resumed.notes)")
            #expect(!rest.isEmpty && Set(rest).isSubset(of: events.results(size: 300_000, slide: 60_000)))
        }
    }

    @Test func `a savepoint of a stream without a checkpoint is refused`() throws {
        let outcome = try WeirProcess(["savepoint", "state/shop", "kept"], in: self.folder).wait()

        #expect(outcome.code == 1)
        expect(outcome.notes, contains: ["there is no checkpoint in 'state/shop' yet"])
    }

    @Test func `weir why reports a directory that contains no metrics`() throws {
        let outcome = try WeirProcess(["why", "in"], in: self.folder).wait()

        #expect(outcome.code == 1)
        expect(outcome.notes, contains: ["cannot find stream metrics in 'in'", "--state"])
    }

    @Test func `watched metrics are printed as one object per line, followed by the summary`() throws {
        try self.writeSlowJob()

        let process = try WeirProcess(["run", "job.fl", "--json", "--watch", "--parallelism", "1"], in: self.folder)
        try process.wait(until: "metrics are printed") { self.folder.hasText("results.log", "\"inputPerSecond\":") }
        process.send(SIGTERM)
        let lines = try process.wait().results.split(separator: "\n").map(String.init)

        let objects = try lines.map { try JSONSerialization.jsonObject(with: Data($0.utf8)) as? [String: Any] }
        #expect(objects.dropLast().allSatisfy { $0?["job"] as? String == "shop" })
        #expect(objects.last??["jobs"] != nil)
    }

    @Test func `the summary counts the bytes that a stream wrote`() throws {
        let outcome = try self.folder.run("--json")
        let lines = try self.folder.lines()

        let report = try #require(JSONSerialization.jsonObject(with: Data(outcome.results.utf8)) as? [String: Any])
        let job = try #require((report["jobs"] as? [[String: Any]])?.first)
        let bytes = try #require(job["outputBytes"] as? Int)
        let written = lines.reduce(0) { $0 + $1.utf8.count + 1 }
        #expect((written - lines.count...written).contains(bytes), "\(bytes) of \(written)")
    }

    /// Each file covers its own time range.
    ///
    /// Without a drift limit, two subtasks would read two ranges concurrently.
    @Test(arguments: ["1", "2", "3"])
    func `split alignment does not change the results`(parallelism: String) throws {
        let lines = self.events.lines.split(separator: "\n").map { $0 + "\n" }
        for part in 0..<4 {
            let share = lines[(part * 1_000)..<(part * 1_000 + 1_000)].joined()
            try self.folder.write(share, to: "in/events-\(part).jsonl")
        }
        try FileManager.default.removeItem(atPath: self.folder.file("in/events.jsonl"))
        try self.folder.write(ShopEvents.program(options: ":drift-limit 10000"), to: "job.fl")

        let outcome = try self.folder.run("--parallelism", parallelism)

        #expect(outcome.code == 0, "\(outcome.notes)")
        #expect(try self.folder.lines().sorted() == self.events.results(size: 300_000, slide: 60_000))
    }

    @Test(arguments: ["parts-collected", "state-written", "manifest-written", "sinks-committed", "removal-begun"])
    func `a stream that is killed at a failpoint resumes with correct results`(point: String) throws {
        let events = ShopEvents(count: 10_000, seed: 3)
        try self.folder.write(events.lines, to: "in/events.jsonl")
        // The second half is slow enough that the input outlasts two checkpoints on a slow disk.
        let steps = "(filter (lambda (e) (spin (if (< (get e :ts) \(events.events[5_000].time)) 500 5000))))"
        try self.folder.write(SlowFunction.definition + ShopEvents.program(steps: steps), to: "job.fl")
        let often = ["--state", "state", "--checkpoint-interval", "20ms", "--retained-checkpoints", "1"]
        for _ in 0..<2 {
            let run = ["run", "job.fl"] + often + self.resuming
            let outcome = try WeirProcess(run, in: self.folder, environment: ["WEIR_FAILPOINT": point]).wait()
            #expect(outcome.code == 128 + SIGKILL, "\(outcome.notes)")
        }
        try self.folder.write(ShopEvents.program(), to: "job.fl")

        let outcome = try WeirProcess(["run", "job.fl", "--state", "state"] + self.resuming, in: self.folder).wait()

        #expect(outcome.code == 0, "\(outcome.notes)")
        #expect(try self.folder.lines().sorted() == events.results(size: 300_000, slide: 60_000))
    }

    @Test func `an unknown failpoint is refused with a list of the valid names`() throws {
        let process = try WeirProcess(["run", "job.fl"], in: self.folder, environment: ["WEIR_FAILPOINT": "nowhere"])
        let outcome = try process.wait()

        #expect(outcome.code == 2)
        expect(outcome.notes, contains: ["WEIR_FAILPOINT=nowhere", "manifest-written"])
    }

    @Test func `the development broker serves a run that is filled from a file`() throws {
        let program = ShopEvents.program().replacing(
            "(distributed-files \"in/*\")",
            with: "(kafka-topic \"shop\" :format 'json)"
        )
        try self.folder.write(program, to: "job.fl")

        let outcome = try self.folder.run(
            "--dev-broker",
            "--fill",
            "shop=in/events.jsonl",
            "--until-idle",
            "2s",
            "--drain"
        )

        #expect(outcome.code == 0, "\(outcome.notes)")
        expect(
            outcome.notes,
            contains: ["in-memory development broker (at-least-once delivery)", "shop: 4,000 records"]
        )
        #expect(try self.folder.lines().sorted() == self.events.results(size: 300_000, slide: 60_000))
    }

    @Test func `a table holds the contents of a topic at the start of the stream`() throws {
        let users = (0..<40).map { #"{"id":"u\#($0)","team":"t\#($0)"}"# + "\n" }
        try self.folder.write(users.joined(), to: "users.jsonl")
        let program = """
            (define users (table (kafka-topic "users" :format 'json) :key :id))
            (define-stream-processor shop
              :source (distributed-files "in/*")
              :sink (distributed-path "out")
              :time :ts
              :watermark (bounded-out-of-orderness \(ShopEvents.bound))
              (enrich users :on :user)
              (window (tumbling-window 3600000000)
                (group-by :team (aggregate :views (count)))))
            """
        try self.folder.write(program, to: "job.fl")

        let outcome = try self.folder.run("--dev-broker", "--fill", "users=users.jsonl")

        #expect(outcome.code == 0, "\(outcome.notes)")
        var views: [String: Int] = [:]
        for event in self.events.events { views["t\(event.user.dropFirst())", default: 0] += 1 }
        let found = try self.folder.lines()
        #expect(found.count == views.count)
        for (team, count) in views {
            #expect(found.contains { $0.hasPrefix(#"{"team":"\#(team)","views":\#(count),"#) }, "\(team): \(count)")
        }
    }

    @Test func `an unbounded stream takes its first checkpoint immediately, whatever the interval`() throws {
        let program = ShopEvents.program().replacing(
            "(distributed-files \"in/*\")",
            with: "(kafka-topic \"shop\" :format 'json)"
        )
        try self.folder.write(program, to: "job.fl")
        let options = [
            "--state", "state", "--checkpoint-interval", "1h", "--dev-broker", "--fill", "shop=in/events.jsonl",
        ]
        let process = try WeirProcess(["run", "job.fl"] + options, in: self.folder)

        let isComplete = { self.folder.names(in: "state/shop/checkpoint-1")?.contains("manifest") == true }
        try process.wait(until: "there is a checkpoint", isComplete)
        process.send(SIGKILL)
        _ = try process.wait()

        #expect(isComplete())
    }

    /// With so little prefetching, the library polls the broker once a second, which is far longer than the idle time.
    @Test func `a stream is not idle until it has read all records on the brokers`() throws {
        let many = ShopEvents(count: 40_000, seed: 3)
        try self.folder.write(many.lines, to: "in/events.jsonl")
        let program = ShopEvents.program().replacing(
            "(distributed-files \"in/*\")",
            with: "(kafka-topic \"shop\" :format 'json)"
        )
        try self.folder.write(program, to: "job.fl")
        let slowly = ["-D", "kafka.queued.min.messages=1", "-D", "kafka.max.partition.fetch.bytes=1000"]

        let outcome = try WeirProcess(
            ["run", "job.fl", "--dev-broker", "--fill", "shop=in/events.jsonl", "--until-idle", "1ms", "--drain"]
                + slowly,
            in: self.folder
        ).wait()

        #expect(outcome.code == 0, "\(outcome.notes)")
        #expect(try self.folder.lines().sorted() == many.results(size: 300_000, slide: 60_000))
    }

    /// One topic is an hour behind the other: without a limit both would be read at the same pace.
    @Test func `partitions of a topic that is ahead wait for those that are behind, and all is read`() throws {
        let lines = self.events.lines.split(separator: "\n").map { $0 + "\n" }
        try self.folder.write(lines[..<2_000].joined(), to: "old.jsonl")
        try self.folder.write(lines[2_000...].joined(), to: "new.jsonl")
        let program = ShopEvents.program(options: ":drift-limit 30000 :idle-after 500").replacing(
            "(distributed-files \"in/*\")",
            with: "(kafka-topic \"old\" \"new\" :format 'json)"
        )
        try self.folder.write(program, to: "job.fl")
        let fill = ["--dev-broker", "--fill", "old=old.jsonl", "--fill", "new=new.jsonl"]

        let outcome = try WeirProcess(
            ["run", "job.fl", "--until-idle", "3s", "--drain", "--parallelism", "2"] + fill,
            in: self.folder
        ).wait()

        #expect(outcome.code == 0, "\(outcome.notes)")
        let expected = self.events.results(size: 300_000, slide: 60_000)
        #expect(try self.folder.lines().sorted() == expected)
    }

    @Test func `a window emits early results as records arrive, and a final result at its end`() throws {
        let count = 7
        let records = (1...count).map { #"{"user":"a","ts":\#($0)}"# + "\n" }.joined()
        try self.folder.write(records, to: "in/events.jsonl")
        try self.folder.write(
            """
            (define-streaming-job early
              :input (distributed-files "in/*" :format 'json)
              :output (distributed-path "out")
              :window (tumbling-window 1000)
              :time :ts
              :trigger (trigger :early-count 3)
              :map (lambda (event) (emit (get event :user) 1))
              :reduce (lambda (user ones) (emit (pane) (sum ones))))
            """,
            to: "job.fl"
        )

        let outcome = try self.folder.run("--parallelism", "2")

        #expect(outcome.code == 0, "\(outcome.notes)")
        #expect(try self.folder.lines().sorted() == ["-1\t3", "-2\t6", "0\t7"])
    }
}

/// Access to what the processes of a test have written so far.
extension TemporaryFolder {
    func hasText(_ name: String, _ text: String) -> Bool {
        (try? self.read(name)).map { String(decoding: $0, as: UTF8.self).contains(text) } ?? false
    }
}
