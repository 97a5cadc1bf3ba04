import ArgumentParser
import Foundation
import Platform
import SimulatedKernel
import SimulationSwitch
import Synchronization

/// The program that runs one seed, which `scripts/simulate-life` starts once for each.
@main
struct LifeCommand: ParsableCommand {
    @Argument var seed: UInt64 = 0

    @Option(help: "The numbers of the events to keep, separated by commas.")
    var events: String?

    @Option(help: "The kind of pipeline, instead of the one that the seed chooses.")
    var shape: LifePlan.Shape?

    @Option(help: "The shape, language, operation, source, sink and number of workers of a fixed scenario.")
    var pipeline: String?

    @Option(name: .customLong("step"), help: "A step of the fixed scenario.")
    var steps: [String] = []

    @Option(help: "The commit whose fault is restored.")
    var fault: String?

    @Flag(help: "Print the events and the logs.")
    var verbose = false

    @Flag(help: "Print every turn of a thread.")
    var trace = false

    @Flag(help: "Print the restorable faults and everything that many seeds from this one must reach.")
    var list = false

    /// The real time after which a thread that keeps its turn is considered stuck.
    private static let stuckSeconds = 120

    /// The number of turns after which threads are considered to wake each other for ever.
    private static let turnLimit = 20_000_000

    func run() throws {
        if self.list { return self.printCatalogue() }
        guard ProcessEnvironment.value("SWIFT_DETERMINISTIC_HASHING") == "1" else {
            throw ValidationError("a seed is reproducible only with SWIFT_DETERMINISTIC_HASHING=1")
        }
        let fault = self.fault.flatMap(RestoredFault.init)
        guard fault?.rawValue == self.fault else { throw ValidationError("the fault is unknown; --list prints all") }
        var plan = LifePlan(seed: self.seed, shape: self.shape)
        if let pipeline { plan = try LifePlan(pipeline: pipeline, steps: self.steps) }
        if let kept = self.events?.split(separator: ",") { plan.events.removeAll { !kept.contains("\($0.number)") } }
        World.write(["plan": ["\(plan)"], "events": plan.events.map(\.description)].json)
        let world = World(plan, seed: self.seed, isVerbose: self.verbose)
        world.kernel.restoredFault = fault
        if self.trace { world.kernel.scheduler.trace = World.write }
        Self.watch(world.kernel.scheduler)
        if self.pipeline != nil { Scenario(Life(world)).run(self.steps) }
        Life(world).run()
    }

    /// Prints the faults and the goals of the seeds with Python, or of those without it.
    private func printCatalogue() {
        let isPython = LifePlan.pythonSeeds.contains(self.seed)
        let faults = RestoredFault.allCases.filter { ($0 == .childLostBeforeCheckpoint) == isPython }
        var goals = isPython ? [] : Faults.failpoints.map { "kill at \($0.rawValue)" } + ["old formats"]
        goals += EventKind.allCases.filter { $0.needsPython == isPython }.map { "event \($0)" }
        World.write(["faults": faults.map { "\($0.rawValue) \($0)" }, "goals": goals].json)
    }

    /// Starts a thread outside the simulation that aborts it, with the stacks of its threads, if it is stuck.
    private static func watch(_ scheduler: Scheduler) {
        RealThread {
            var (count, seconds) = (0, 0)
            while seconds < self.stuckSeconds, count < self.turnLimit {
                sleep(1)  // tidy:allow the watchdog measures real time
                let earlier = exchange(&count, with: scheduler.turnCount.load(ordering: .relaxed))
                seconds = earlier == count ? seconds + 1 : 0
            }
            fatalError("the simulation is stuck in the thread \(scheduler.runningThread) after \(count) turns")
        }.start()
    }
}

extension LifePlan.Shape: ExpressibleByArgument {}
