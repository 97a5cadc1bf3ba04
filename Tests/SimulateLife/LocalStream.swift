import CoreTypes
import Foundation
import JobsCore
import ModelConnectors
import Platform
import SimulatedKernel

/// A stream under `weir run --resume`, which is started again whenever it ends.
final class LocalStream: Pipeline {
    private let life: Life
    private let world: World
    private let machine: Machine
    private let program: StreamProgram
    private var lastExit: SimulatedProcess?

    init(_ life: Life) {
        self.life = life
        self.world = life.world
        self.machine = life.hosts.addMachine()
        let plan = life.world.plan
        self.program = StreamProgram("main", plan.operation, from: "in", to: "out", plan.sink, in: life.world)
    }

    private var process: SimulatedProcess? { self.life.hosts.processes("run").first }

    func deploy() {
        self.life.hosts.command = { machine in
            let processes = self.program.workerCount > 1 ? ["--processes", "\(self.program.workerCount)"] : []
            return ["run"] + self.program.install(on: machine) + ["--state", "/state", "--resume"] + processes
                + self.program.resumptionOptions
        }
        self.life.hosts.onExit = { process in
            self.lastExit = process
            if process.exitCode != 0 { self.program.follow(process.errors.text) }
        }
        self.life.hosts.keepRunning(on: self.machine)
    }

    func perform(_ kind: EventKind, _ random: inout SplitMix64) {
        switch kind {
        case .runReports: self.runReports(&random)
        case .relaxSink, .renameSink:
            self.life.hosts.holding([self.machine]) {
                self.life.faults.arm(.transactionBegun)
                self.process?.wait(seconds: 60)
                if kind == .relaxSink { self.program.isExactlyOnce = false } else { self.program.sinkName = "renamed" }
            }
        case .recreateOutput:
            self.life.hasEnded = true
            self.program.recreateOutput()
            self.life.expectStatus([.lostOutput], cause: "recreated")
        default:
            self.life.hosts.holding([self.machine]) {
                // Only a clean stop leaves no output pending for the old sink.
                if self.stop()?.exitCode == 0 || kind != .editSink { self.program.edit(kind, self.life.feed, &random) }
            }
        }
    }

    private func stop() -> SimulatedProcess? {
        guard let process = self.process else { return nil }
        self.world.kernel.terminate(process)
        self.world.expect("a stream stops on SIGTERM", everyMilliseconds: 100) {
            process.isRunning ? "\(process) runs" : nil
        }
        return process
    }

    func observe() {
        if let wrong = self.life.feed.expectation.wrongRow(
            in: self.program.rows,
            mayRepeat: !self.program.isExactlyOnce
        ) {
            self.world.violate("no row is wrong or repeated", wrong)
        }
    }

    func missingOutput(upTo burst: Int) -> String? {
        self.observe()
        let rows = self.program.rows
        let missing =
            self.life.feed.expectation.missingRows(in: rows, upTo: burst) ?? (rows.isEmpty ? "no output" : nil)
        return missing.map { "\($0); \(self.lastExit?.errors.text.suffix(600) ?? "")" }
    }

    private var health: JobHealth? {
        struct Report: Decodable { let health: JobHealth }
        let why = self.world.kernel.start(["why", "/state", "--json"], on: self.machine)
        why.wait(seconds: 10)
        return why.results.decoded(as: Report.self)?.health
    }

    func leftover() -> String? {
        self.program.checkOrder()
        guard let health = self.health else { return "weir why gives no health" }
        if self.program.isEdited { return health.leftover(except: [.changedDefinitions, .mismatch]) }
        return health.leftover() ?? health.warnings.first { $0.kind == .mismatch }?.line
    }

    func wrongStatus(_ kinds: [HealthWarning.Kind], cause: String) -> String? {
        guard kinds.contains(.failed) else {
            let health = self.health
            return health?.names(kinds, cause: cause) == true ? nil : health.json
        }
        let text = self.lastExit?.errors.text ?? ""
        return self.lastExit?.exitCode == 1 && text.contains(cause) ? nil : "the last run has reported: \(text)"
    }

    func remove() {
        guard !self.life.hasEnded else { return }
        self.life.hosts.holding([self.machine]) {
            if let process = self.stop(), process.exitCode != 0 {
                self.world.violate("a healthy stream stops cleanly", process.errors.text)
            }
            self.observe()
            self.program.expectNothingOpen()
            self.world.expect("no worker outlasts its job") { self.life.hosts.processes("worker").first?.description }
        }
    }

    /// Runs a stream and then a batch job over its output several times, and kills some of the runs.
    private func runReports(_ random: inout SplitMix64) {
        self.world.home.machine.disk["report.fl"] = Array(Self.report.utf8)
        self.world.broker.change { for topic in ["orders", "clean", "report"] { $0.create(topic, partitions: 1) } }
        let command = ["run", "report.fl", "--state", "/reports", "--resume", "--until-idle", "500ms"]
        self.life.hosts.withoutPower {
            for id in 1...3 {
                let time = SystemWallClock().millisecondsSince1970
                self.world.broker.change {
                    $0.append("orders", partition: 0, value: #"{"id":\#(id)}"#, timestamp: time)
                }
                self.life.faults.arm(
                    random.pick([.manifestWritten, .transactionCommitted, .deliveryRecorded, .batchCommitted])
                )
                self.world.weir(command)
                self.life.faults.disarm()
                let run = self.world.weir(command)
                let report = self.world.broker.current.committed("report").joined().compactMap(\.text)
                guard run.succeeded, report.count(where: { $0 == #"{"id":\#(id)}"# }) == 1 else {
                    self.world.violate("a batch job after a stream runs once for new input", "\(report): \(run.text)")
                }
            }
        }
    }

    private static let report = """
        (define-stream-processor live :source (model-topic "orders" :format 'json)
          :sink (model-topic "clean" :format 'json :exactly-once true) (filter (lambda (r) (get r :id))))
        (await (submit-job live))
        (define-mapreduce report :input (model-topic "clean" :format 'json)
          :output (model-topic "report" :format 'json :exactly-once true) :map (lambda (r) (emit nil {:id (get r :id)})))
        (await (submit-job report))
        """
}
