import CoreTypes
import ModelConnectors
import SimulatedKernel

/// The text of a stream, which the operator edits, and the output that it has committed.
final class StreamProgram {
    let name: String
    let operation: LifePlan.Operation
    let sink: LifePlan.Sink
    var inputs: [String]

    /// The topics to which the versions of the program have written, newest last.
    var outputs: [String]
    var sinkName = "o"
    var isExactlyOnce = true
    var workerCount: Int

    /// Whether a window also has the count `m`, which each replacement adds or removes.
    var hasSecondCount = false

    /// The Python function through which a SQL program passes its IDs.
    var function: String?
    static let identity = "identity"
    private var assumesMoved = false
    private let world: World
    private var decoded: [[UInt8]: Row] = [:]

    init(
        _ name: String,
        _ operation: LifePlan.Operation,
        from input: String,
        to output: String,
        _ sink: LifePlan.Sink,
        in world: World
    ) {
        self.name = name
        self.operation = operation
        self.sink = sink
        self.inputs = [input]
        self.outputs = [output]
        self.workerCount = world.plan.workerCount
        self.world = world
        self.function = world.plan.callsPython && name == "main" ? Self.identity : nil
        let count = world.kernel.scheduler.random.next(in: 1..<5)
        world.broker.change { $0.create(output, partitions: count) }
    }

    var isEdited: Bool { self.inputs.count + self.outputs.count > 2 || self.sinkName != "o" || !self.isExactlyOnce }

    /// The options that the errors about a topic without a commit marker and about a moved file recommend.
    var resumptionOptions: [String] {
        (self.outputs.count > 1 ? ["--allow-duplicates"] : [])
            + (self.assumesMoved ? ["-D", "files.assume-moved=true"] : [])
    }

    /// Follows the advice in the error of a run.
    func follow(_ error: String) {
        if error.contains("files.assume-moved"), self.world.reached.contains("event moveOutput") {
            self.assumesMoved = true
        }
        if error.contains("with the earlier aggregates") { self.hasSecondCount.toggle() }
        if error.contains("run the earlier program") || error.contains("undo the change") { self.sinkName = "o" }
    }

    var output: String { self.outputs[self.outputs.count - 1] }
    var file: String { "\(self.name).\(self.world.plan.language)" }

    /// Stores the program on a machine, and returns the arguments that `weir run` and `weir submit` share.
    func install(on machine: Machine) -> [String] {
        machine.disk[self.file] = Array((self.world.plan.language == .fl ? self.lisp : self.sql).utf8)
        let interval = self.world.plan.intervalMilliseconds.map { ["--checkpoint-interval", "\($0)ms"] } ?? []
        return [self.file, "--parallelism", "\(self.workerCount)"] + interval
    }

    /// Applies an edit, and does nothing for other events.
    func edit(_ kind: EventKind, _ feed: Feed, _ random: inout SplitMix64) {
        switch kind {
        case .rescale: self.workerCount = random.next(in: 1..<5)
        case .editSink where self.outputs[0] == "out": self.outputs.append("out\(self.outputs.count)")
        case .editSource:
            self.inputs.append("more\(self.inputs.count)-")
            feed.addPartition(to: self.inputs[self.inputs.count - 1])
        default: break
        }
    }

    private var lisp: String {
        let second = self.hasSecondCount ? ":m (count :id)" : ""
        let body =
            switch self.operation {
            case .copy: "(filter (lambda (e) (get e :id)))"
            case .count where self.world.plan.isCustom:
                """
                (process :k
                  (on-event (lambda (e)
                    (let ((old (or state {:n 0 :s 0 :rows []})))
                      (let ((new {:k key :n (+ (get old :n) 1) :s (+ (get old :s) (get e :id))}))
                        (when (empty? (get old :rows)) (set-timer (+ (clock-time) 700) :flush :clock true))
                        (set-state (assoc new :rows (concat (get old :rows) [new])))))))
                  (on-timer (lambda (time)
                    (for-each (lambda (row) (emit row)) (get state :rows))
                    (set-state (assoc state :rows [])))))
                """
            case .window where self.world.plan.isCustom:
                """
                (window (tumbling-window "\(Feed.windowSeconds) s") (group-by :k (aggregate \(second) :n (count)
                  :s (accumulate :initial 0 :add (lambda (total e) (+ total (get e :id))) :merge +))))
                """
            case .count:
                """
                (process :k (on-event (lambda (e)
                  (let ((old (or state {:n 0 :s 0})))
                    (let ((new {:k (get e :k) :n (+ (get old :n) 1) :s (+ (get old :s) (get e :id))}))
                      (set-state new)
                      (emit new))))))
                """
            case .window:
                """
                (window (tumbling-window "\(Feed.windowSeconds) s")
                  (group-by :k (aggregate \(second) :n (count) :s (sum :id))))
                """
            }
        let sink =
            self.sink == .bucket
            ? #"(distributed-path "s3://lake/out" :format 'json)"#
            : #"(model-topic "\#(self.output)" :format 'json :exactly-once \#(self.isExactlyOnce))"#
        let topics = self.inputs.map { "\"\($0)\"" }.joined(separator: " ")
        return """
            (define-stream-processor \(self.name)
              :source (model-topic \(topics) :format 'json) \(self.world.plan.skipsErrors ? ":on-error 'skip" : "")
              :time :ts :sink \(sink)
              \(body))
            """
    }

    private var sql: String {
        let delay = self.inputs == ["mid"] ? " - INTERVAL '2 s'" : ""
        let id = self.function == nil ? "id" : "modelled(id)"
        let definition = self.function.map {
            """
            CREATE FUNCTION modelled(x BIGINT) RETURNS BIGINT LANGUAGE python IMMUTABLE
              WITH (timeout = '1 s') AS 'model:\($0)';

            """
        }
        let (columns, query) =
            switch self.operation {
            case .copy: ("id BIGINT, k TEXT, ts BIGINT, v BIGINT", "SELECT \(id), k, ts, v FROM i")
            case .count: ("k TEXT PRIMARY KEY, n BIGINT, s BIGINT", "SELECT k, count(*), sum(\(id)) FROM i GROUP BY k")
            case .window:
                (
                    #"k TEXT, "window-start" BIGINT, n BIGINT, s BIGINT\#(self.hasSecondCount ? ", m BIGINT" : "")"#,
                    """
                    SELECT k, epoch_ms(window_start), count(*), sum(\(id))\(self.hasSecondCount ? ", count(id)" : "")
                    FROM tumble(i, t, INTERVAL '\(Feed.windowSeconds)' SECOND) GROUP BY k, window_start, window_end
                    """
                )
            }
        let sink =
            switch self.sink {
            case .bucket: "path = 's3://lake/out', format = 'json'"
            case .map: "connector = 'map', name = 'out'"
            default:
                "connector = 'model-topic', topic = '\(self.output)', format = 'json', exactly_once = \(self.isExactlyOnce)"
            }
        return """
            \(definition ?? "")CREATE TABLE i (id BIGINT, k TEXT, ts BIGINT, v BIGINT, t AS to_timestamp_ltz(ts, 3), WATERMARK FOR t AS t\(delay))
              WITH (connector = 'model-topic', topic = '\(self.inputs.joined(separator: ";"))', format = 'json'
                \(self.world.plan.skipsErrors ? ", on_error = 'skip'" : ""));
            CREATE TABLE \(self.sinkName) (\(columns)) WITH (\(sink));
            INSERT INTO \(self.sinkName) \(query);
            """
    }

    private struct SecondCount: Decodable { let m: Int64? }

    /// The committed rows in topics and in the bucket.
    var rows: [Row] {
        let objects =
            self.sink == .bucket
            ? ["s3://lake/out/part-", "s3://archive/"].flatMap(self.world.bucket.current.objects) : []
        let lines = objects.flatMap { $0.bytes.split(separator: UInt8(ascii: "\n")).map(Array.init) }
        // A new topic may repeat the last checkpoint of the previous one, but no topic may repeat its own messages.
        let messages = self.outputs.reduce(into: [[UInt8]]()) { messages, topic in
            let earlier = Set(messages)
            messages += self.world.broker.current.committed(topic).joined().map { $0.value ?? [] }.filter {
                !earlier.contains($0)
            }
        }
        return (lines + messages).map { bytes in
            if let row = self.decoded[bytes] { return row }
            guard let row = bytes.decoded(as: Row.self) else { self.world.violate("the output is JSON", bytes.text) }
            if let second = bytes.decoded(as: SecondCount.self)?.m, second != row.count {
                self.world.violate("a new aggregate is null or complete", bytes.text)
            }
            self.decoded[bytes] = row
            return row
        }
    }

    /// Recreates the output topic once it has something to lose.
    func recreateOutput() {
        self.world.expect("the current topic gets output") {
            self.world.broker.current.committed(self.output).joined().isEmpty ? "it is empty" : nil
        }
        self.world.broker.change { $0.recreate(self.output) }
    }

    /// Checks that a reader of an unedited copy needs no more than the default watermark delay.
    func checkOrder() {
        struct Timed: Decodable { let ts: Int64 }
        guard self.operation == .copy, !self.isEdited, !self.world.plan.startsMixed else { return }
        for messages in self.world.broker.current.committed(self.output) {
            var newest: Int64 = 0
            for message in messages {
                let time = message.value?.decoded(as: Timed.self)?.ts ?? newest
                newest = max(newest, time)
                guard newest - time > 2_000 else { continue }
                self.world.violate(
                    "exactly-once output is in order",
                    "\(message.text ?? "") follows a record at \(newest)"
                )
            }
        }
    }

    /// Checks that a program that has stopped cleanly leaves nothing unfinished.
    func expectNothingOpen() {
        self.world.expect("no upload or transaction outlasts its job") {
            (self.world.bucket.current.unfinishedUploads + self.world.broker.current.openTransactions).first
        }
    }
}
