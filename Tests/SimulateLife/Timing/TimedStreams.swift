import CoreTypes
import Foundation
import JobsCore
import ModelConnectors
import SimulatedKernel

/// A stream over badly timed input, or a chain of two, whose final results must equal those of a batch computation.
final class TimedStreams: Pipeline {
    private let life: Life
    private let world: World
    private let query: TimedQuery
    private let input: TimedInput
    private let machines: [Machine]
    private let languages: [LifePlan.Language]
    /// Whether the first program declares a watermark, and thereby chooses to drop late records.
    private let dropsLateRecords: Bool
    private var workerCounts: [Int]
    private var hasStopped = false

    private struct Message: Decodable {
        let k: String
        let ts, end, n, s: Int64?

        enum CodingKeys: String, CodingKey { case k, ts, n, s, end = "window-end" }
    }

    init(_ life: Life) {
        let (world, language) = (life.world, life.world.plan.language)
        var random = SplitMix64(seed: world.kernel.scheduler.random.next())
        let query = random.pick(language == .sql ? TimedQuery.inSQL : TimedQuery.allCases)
        let isChain = !query.needsBacklog && query != .actors && random.chance(percent: 35)
        (self.life, self.world, self.query) = (life, world, query)
        self.languages = [language] + (isChain ? [random.pick([.fl, .sql])] : [])
        self.dropsLateRecords = language == .sql || random.chance(percent: 25)
        // The counts of two jobs that both drop records cannot be told apart.
        let mayBeLate = !isChain || !self.dropsLateRecords && self.languages[1] == .fl
        let disorders: [TimedInput.Disorder] =
            query.needsBacklog || [.versions, .actors].contains(query)
            ? [.sorted] : mayBeLate ? [.sorted, .slight, .late, .late] : [.sorted, .slight]
        self.machines = self.languages.map { _ in life.hosts.addMachine() }
        self.workerCounts = self.languages.map { _ in random.next(in: 1..<5) }
        self.input = TimedInput(
            world,
            disorder: random.pick(disorders),
            hasDuplicates: query == .duplicates,
            needsBacklog: query.needsBacklog
        )
        world.broker.change {
            for topic in ["timed0", "timed1"] { $0.create(topic, partitions: random.next(in: 1..<4)) }
        }
        world.reached.formUnion(["query \(query) in \(language)", "input that is \(self.input.disorder)"])
        world.note("\(query) in \(self.languages), \(self.input.disorder), dropping: \(self.dropsLateRecords)")
    }

    private func source(of job: Int) -> String {
        let query: TimedQuery = job == 0 ? self.query : .tumbling
        let time = job == 1 && self.query.isWindow && self.languages[0] == .fl ? "window-end" : "ts"
        let (input, output) = (job == 0 ? "left" : "timed0", "timed\(job)")
        guard self.languages[job] == .fl else { return query.sql(from: input, time: time, to: output) }
        let options = job == 0 && self.dropsLateRecords ? #":watermark (bounded-out-of-orderness "2 s")"# : ""
        let text = query.lisp(from: input, time: time, to: output, options: options)
        return job == 0 ? text : text.replacing(":s (sum :id)", with: "")
    }

    func deploy() {
        self.life.hosts.command = { machine in
            let job = self.machines.firstIndex { $0 === machine } ?? 0
            let (file, count) = ("main.\(self.languages[job])", self.workerCounts[job])
            machine.disk[file] = Array(self.source(of: job).utf8)
            return ["run", file, "--state", "/state", "--resume", "--parallelism", "\(count)"]
                + (self.world.plan.intervalMilliseconds.map { ["--checkpoint-interval", "\($0)ms"] } ?? [])
                + (count > 1 && self.world.plan.workerCount > 1 ? ["--processes", "\(count)"] : [])
        }
        self.life.hosts.onExit = { process in
            let text = process.errors.text
            if process.exitCode == 2 { self.world.violate("a valid program is accepted", text) }
            if text.contains("of an earlier release") {
                self.world.violate("a checkpoint keeps its fingerprints", text)
            }
            let isAtCorrection = text.contains("corrects an earlier")
            guard process.exitCode == 1,
                isAtCorrection || ["behind the watermark", "idle_after"].contains(where: text.contains)
            else { return }
            let mayStop =
                isAtCorrection
                ? self.query.isWindow : self.dropsLateRecords ? self.languages[0] == .sql : !self.query.correctsResults
            guard mayStop, self.input.disorder == .late else {
                self.world.violate("a stream stops only for a late record that it cannot correct", text)
            }
            self.hasStopped = true
            self.world.reached.insert(isAtCorrection ? "stop at a correction" : "stop for a late record")
        }
        for machine in self.machines { self.life.hosts.keepRunning(on: machine) }
        guard self.input.hasLargeRecords else { return }
        self.world.spawn {
            var random = SplitMix64(seed: self.world.kernel.scheduler.random.next())
            self.world.pause(1)
            _ = self.life.faults.perform(.slowWorker, &random)
        }
    }

    func perform(_ kind: EventKind, _ random: inout SplitMix64) {
        let job = random.next(in: self.machines.indices)
        if kind == .rescale { self.workerCounts[job] = random.next(in: 1..<5) }
        for process in self.life.hosts.processes("run") where process.machine === self.machines[job] {
            self.world.kernel.terminate(process)
        }
    }

    /// Returns a job's results up to a time, with only the latest one of each window.
    private func results(of job: Int, upTo time: Int64) -> [TimedRow] {
        let rows = self.world.broker.current.committed("timed\(job)").joined().map { message in
            guard let row = message.value?.decoded(as: Message.self), let time = row.end ?? row.ts else {
                self.world.violate("the output is JSON", message.text ?? "")
            }
            return TimedRow(k: row.k, ts: time, n: row.n, s: row.s)
        }.filter { $0.ts <= time }
        guard job == 1 || self.query.isWindow, self.input.disorder == .late, !self.dropsLateRecords else { return rows }
        return Array(Dictionary(rows.map { (TimedRow(k: $0.k, ts: $0.ts), $0) }) { $1 }.values)
    }

    private var lateCount: Int64? {
        struct Report: Decodable {
            struct Counts: Decodable { let late: Int64 }
            struct Stage: Decodable { let counts: Counts }
            let graph: [Stage]
        }
        let why = self.world.kernel.start(["why", "/state", "--json"], on: self.machines[0])
        why.wait(seconds: 10)
        return why.results.decoded(as: Report.self)?.graph.reduce(0) { $0 + $1.counts.late }
    }

    /// Describes how the results up to a time differ from the batch computation.
    private func difference(upTo time: Int64) -> String? {
        var expected = self.query.results(of: self.input.records)
        for job in self.machines.indices {
            if job == 1 { expected = TimedQuery.counts(of: expected) }
            let (found, due) = (self.results(of: job, upTo: time), expected.filter { $0.ts <= time })
            let (missing, wrong) = (Set(due).subtracting(found), Set(found).subtracting(due))
            // With a chosen watermark, a duplicate that arrives after its original has expired is counted as late.
            let mayRepeat = self.query == .duplicates && self.dropsLateRecords && self.input.disorder == .late
            if case let repeats = found.count - Set(found).count, repeats > 0 {
                guard mayRepeat else { self.world.violate("no row is wrong or repeated", "in job \(job)") }
                guard repeats <= self.lateCount ?? 0 else { return "\(repeats) repeated rows are not counted as late" }
            }
            guard !missing.isEmpty || !wrong.isEmpty else { continue }
            if self.dropsLateRecords, self.input.disorder == .late, self.accounts(for: due, found) { return nil }
            return "job \(job) lacks \(missing.count) rows from \(missing.min { $0.ts < $1.ts }.json), and has "
                + "\(wrong.count) wrong ones from \(wrong.min { $0.ts < $1.ts }.json); \(self.query) in \(self.languages)"
        }
        return nil
    }

    /// Returns whether the number of late records explains a difference.
    ///
    /// A tumbling window must match it exactly.
    private func accounts(for due: [TimedRow], _ found: [TimedRow]) -> Bool {
        guard let late = self.lateCount, late > 0 else { return false }
        let lost = due.reduce(0) { $0 + ($1.n ?? 1) } - found.reduce(0) { $0 + ($1.n ?? 1) }
        switch self.query {
        case .tumbling: return lost == late
        case .sliding: return (late...3 * late).contains(lost)
        case .join, .flowJoin: return Set(found).isSubset(of: due)
        default: return true
        }
    }

    func observe() {
        let status = self.machines[0].disk["/state/main/status"]?.text ?? ""
        if status.contains("\nsource-pressure "), !status.contains("\nsource-pressure 0\n") {
            self.world.reached.insert("back pressure")
        }
    }

    func missingOutput(upTo burst: Int) -> String? { nil }
    func leftover() -> String? { nil }
    func wrongStatus(_ kinds: [HealthWarning.Kind], cause: String) -> String? { nil }

    func remove() {
        self.input.isPunctual = true
        let time = self.query.needsBacklog ? self.input.liveTime - 1 : self.input.now + 6_000
        self.world.pause(Int(TimedInput.longestDelay))
        self.world.expect("the results equal those of a batch job", everyMilliseconds: 5_000) {
            self.hasStopped ? nil : self.difference(upTo: time)
        }
    }
}
