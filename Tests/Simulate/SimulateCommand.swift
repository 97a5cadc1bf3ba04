import Glibc
import Linearizability
import RaftCore
import Simulation

/// The program that runs seeds of the simulated cluster.
///
/// `scripts/simulate` runs many instances of it. A failed precondition ends the process, and the last line of output
/// names the seed.
///
/// usage: simulate seeds FIRST COUNT [WHAT], simulate show SEED [WHAT], simulate shrink SEED [WHAT], simulate replay
/// FILE, simulate mutants FIRST COUNT [SERVICE], simulate scale NODES SEED
///
/// A violation is printed with the schedule that replays it, and the exit status is 1. WHAT is a service (`registers`,
/// `data`), or one of the planted bugs, which `simulate mutants` lists.
@main
enum SimulateCommand {
    private static let usage = """
        usage: simulate seeds FIRST COUNT [WHAT], simulate show SEED [WHAT], simulate shrink SEED [WHAT],
               simulate replay FILE, simulate mutants FIRST COUNT [SERVICE], simulate scale NODES SEED
        """

    /// One in this many seeds is run twice, to check that both runs are identical.
    private static let repeatEvery: UInt64 = 16

    /// The number of log lines that `show` prints.
    private static let shownLines = 400

    private static let services = [SimulatedService.registers, .data]

    /// The service to simulate, with its planted bugs.
    private struct Subject {
        var service = SimulatedService.registers
        var bugs: [String] = []

        func run(_ seed: UInt64, keepsLog: Bool = false) -> RaftSimulationResult {
            .run(seed: seed, of: self.service, bugs: self.bugs, keepsLog: keepsLog)
        }
    }

    static func main() {
        let arguments = Array(CommandLine.arguments.dropFirst())
        let numbers = arguments.dropFirst().compactMap { UInt64($0) }
        switch (arguments.first, numbers.count) {
        case ("seeds", 2): Self.run(numbers[0]..<numbers[0] + numbers[1], Self.subject(arguments, at: 3))
        case ("show", 1): Self.show(numbers[0], Self.subject(arguments, at: 2))
        case ("shrink", 1): Self.shrink(numbers[0], Self.subject(arguments, at: 2))
        case ("mutants", 2): Self.huntAll(numbers[0]..<numbers[0] + numbers[1], arguments.dropFirst(3).first)
        case ("replay", _) where arguments.count == 2: Self.replay(arguments[1])
        case ("scale", 2): Self.measure(nodeCount: numbers[0], seed: numbers[1])
        default: Self.fail(Self.usage, status: 64)
        }
    }

    private static func subject(_ arguments: [String], at position: Int) -> Subject {
        guard arguments.count > position else { return Subject() }
        let name = arguments[position]
        if let service = Self.services.first(where: { $0.name == name }) { return Subject(service: service) }
        guard let service = Self.services.first(where: { Self.bugs(of: $0).contains(name) }) else {
            Self.fail("simulate: unknown service or planted bug '\(name)'", status: 64)
        }
        return Subject(service: service, bugs: [name])
    }

    /// Returns the planted bugs of a service.
    ///
    /// Raft's bugs are tested with the registers service.
    private static func bugs(of service: SimulatedService) -> [String] {
        service.name == SimulatedService.registers.name ? PlantedBugs.catalogue.map(\.name) : service.bugs
    }

    private static func run(_ seeds: Range<UInt64>, _ subject: Subject) {
        let clock = ContinuousClock()
        let start = clock.now
        var virtual: Int64 = 0
        var unknownCount = 0
        var totals: [String: Int] = [:]
        for seed in seeds {
            Self.notify("seed \(seed)")
            let run = subject.run(seed)
            Self.stop(at: run)
            if seed.isMultiple(of: Self.repeatEvery), subject.run(seed).digest != run.digest {
                Self.fail("seed \(seed): two runs gave different results", status: 1)
            }
            virtual += run.virtualMicroseconds
            if run.isUndecided { unknownCount += 1 }
            for (name, count) in run.coverage.all { totals[name, default: 0] += count }
        }
        let seconds = start.duration(to: clock.now) / .seconds(1)
        Self.notify("ran \(seeds.count) seeds, \(virtual / 1_000_000) s simulated in \(Int(seconds * 1_000)) ms")
        Self.notify("histories whose search was aborted: \(unknownCount)")
        for (name, count) in totals.sorted(by: { $0.key < $1.key }) { Self.notify("covered \(count) \(name)") }
    }

    private static func show(_ seed: UInt64, _ subject: Subject) {
        let run = subject.run(seed, keepsLog: true)
        for line in run.eventLog.suffix(Self.shownLines) { print(line) }
        Self.stop(at: run)
        Self.notify("seed \(seed): no violation, digest \(run.digest)")
    }

    private static func shrink(_ seed: UInt64, _ subject: Subject) {
        let run = subject.run(seed)
        guard let violation = run.violation else { return Self.notify("seed \(seed): no violation") }
        var shrinker = ScheduleShrinker()
        let schedule = shrinker.shrink(run)
        Self.notify("# \(run.schedule.faults.count) faults, \(schedule.faults.count) of them needed; \(violation)")
        Self.notify(schedule.text)
    }

    private static func replay(_ path: String) {
        guard let text = Self.contents(of: path) else { Self.fail("simulate: cannot read '\(path)'", status: 66) }
        do throws(FaultScheduleError) {
            let schedule = try FaultSchedule(parsing: text)
            guard let service = Self.services.first(where: { $0.name == schedule.service }) else {
                Self.fail("simulate: \(path): unknown service '\(schedule.service)'", status: 65)
            }
            let run = RaftSimulationResult.run(schedule, of: service)
            Self.stop(at: run)
            Self.notify("\(path): no violation, digest \(run.digest)")
        } catch {
            Self.fail("simulate: \(path): \(error)", status: 65)
        }
    }

    private static func huntAll(_ seeds: Range<UInt64>, _ name: String?) {
        var missedCount = 0
        for service in Self.services where name == nil || service.name == name {
            for bug in Self.bugs(of: service) {
                let hunt = MutantHunt.hunt(bug, in: service, seeds: seeds)
                Self.notify("\(hunt)")
                if hunt.run == nil { missedCount += 1 }
            }
        }
        if missedCount > 0 { Self.fail("\(missedCount) planted bugs were not found", status: 1) }
    }

    private static func measure(nodeCount: UInt64, seed: UInt64) {
        guard (3...1_000).contains(nodeCount) else { Self.fail("simulate: NODES must be from 3 to 1000", status: 64) }
        guard let measurement = ScaleMeasurement(count: Int(nodeCount), seed: seed) else {
            Self.fail("simulate: a node did not join, or failure detection gave a wrong result", status: 1)
        }
        Self.notify(measurement.json)
    }

    // MARK: Input and output

    /// The maximum size of a schedule in bytes.
    private static let scheduleLimit = 1 << 20

    private static func contents(of path: String) -> String? {
        guard let file = unsafe fopen(path, "r") else { return nil }
        defer { unsafe fclose(file) }
        let bytes = unsafe [UInt8](unsafeUninitializedCapacity: Self.scheduleLimit) { space, count in
            count = unsafe fread(space.baseAddress, 1, Self.scheduleLimit, file)
        }
        return String(decoding: bytes, as: UTF8.self)
    }

    private static func stop(at run: RaftSimulationResult) {
        guard let violation = run.violation else { return }
        Self.notify("violation: \(violation)")
        Self.fail(run.schedule.text, status: 1)
    }

    private static func notify(_ line: String) {
        print(line)
        fflush(nil)
    }

    private static func fail(_ text: String, status: Int32) -> Never {
        Self.notify(text)
        exit(status)
    }
}
