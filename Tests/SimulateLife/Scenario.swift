import ArgumentParser
import CoreTypes
import Foundation
import ModelConnectors
import Platform
import SimulatedKernel

/// A fixed list of steps from `Tests/Scenarios`, after each of which the pipeline must recover.
struct Scenario {
    private let life: Life
    private let world: World

    /// The number of partitions of the input and the output, which gives every worker something to read and write.
    private static let partitionCount = 4

    init(_ life: Life) { (self.life, self.world) = (life, life.world) }

    /// Runs the steps, each of which consists of actions that are separated by `+`.
    func run(_ steps: [String]) -> Never {
        self.prepare()
        self.life.start()
        for (number, step) in steps.enumerated() {
            let actions = step.split(separator: "+").map(String.init)
            for action in actions { self.perform(action, number: number) }
            for point in actions where Failpoint(rawValue: point) != nil {
                self.world.expect("a scenario reaches its failpoints", everyMilliseconds: 100) {
                    self.world.reached.contains("kill at \(point)") ? nil : point
                }
            }
            self.life.expectChildFaults()
            if !self.life.hasEnded { self.life.expectRecovery() }
            self.world.reached.insert("step \(step)")
        }
        self.life.pipeline.remove()
        self.world.finish()
    }

    private func prepare() {
        while self.life.feed.partitionCounts["in", default: 0] < Self.partitionCount {
            self.life.feed.addPartition(to: "in")
        }
        self.world.broker.change { $0.create("out", partitions: Self.partitionCount) }
        // All workers begin transactions, but only the loss of their manager leaves output pending for the next run.
        let reach = self.world.kernel.onFailpoint
        self.world.kernel.onFailpoint = { point, process in
            if point != .transactionBegun || process.runsProgram { reach(point, process) }
        }
    }

    private func perform(_ action: String, number: Int) {
        if let kind = EventKind(rawValue: action) {
            let event = Event(number: number, kind: kind, time: nil, seed: UInt64(number))
            let isExperiment = EventKind.allCases.drop { $0 != .watchOutage }.contains(kind)
            return isExperiment ? self.life.experiment(event) : self.life.perform(event)
        }
        if let point = Failpoint(rawValue: action) {
            self.world.reached.remove("kill at \(action)")
            return self.life.faults.arm(point)
        }
        let words = action.split(separator: " ", maxSplits: 1).map(String.init)
        let workers = self.life.hosts.processes("worker", "run")
        switch words[0] {
        case "killWorkers": for worker in workers where worker.isRunning { self.world.kernel.kill(worker) }
        case "processes": self.setProcesses(words[1])
        case "sql":
            if let error = Cluster(self.life.hosts).execute(words[1]) {
                self.world.violate("a valid statement succeeds", "\(words[1]): \(error)")
            }
        case "expectNoRepeats":
            let values = self.world.broker.current.committed("out").joined().map(\.value)
            if Set(values).count < values.count {
                self.world.violate("no row is wrong or repeated", "in the topic out")
            }
        default: preconditionFailure("the action \(action) is unknown")
        }
    }

    /// Changes the number of processes for the next start of a local stream, and keeps its parallelism.
    private func setProcesses(_ count: String) {
        let command = self.life.hosts.command
        self.life.hosts.command = { machine in
            var arguments = command(machine)
            if let index = arguments.firstIndex(of: "--processes") { arguments.removeSubrange(index...index + 1) }
            return arguments + (count == "1" ? [] : ["--processes", count])
        }
    }
}

extension LifePlan {
    /// Creates the plan of a scenario from a text such as `job sql count topic map 3`.
    init(pipeline: String, steps: [String]) throws {
        var words = pipeline.split(separator: " ")[...]
        func next<Value>(of values: [Value]) throws -> Value {
            guard let word = words.popFirst(), let value = values.first(where: { "\($0)" == word }) else {
                throw ValidationError("the pipeline '\(pipeline)' lacks one of \(values.map { "\($0)" })")
            }
            return value
        }
        self.shape = try next(of: Shape.allCases)
        self.language = try next(of: [.fl, .sql])
        self.operation = try next(of: [.copy, .count, .window])
        self.source = try next(of: [.topic, .database])
        self.sink = try next(of: [.topic, .bucket, .map, .view])
        self.workerCount = try next(of: [1, 2, 3, 4])
        self.isCustom = words.popFirst() == "custom"
        self.nodeCount = self.shape == .local ? 1 : 3
        self.intervalMilliseconds = 1_000
        self.preemptionPerMille = 2
        self.timerMilliseconds = 50
        let kinds = steps.flatMap { $0.split(separator: "+") }.compactMap { EventKind(rawValue: String($0)) }
        self.callsPython = kinds.contains(where: \.needsPython)
        self.skipsErrors = kinds.contains(.cancelInRestart)
        self.events = kinds.enumerated().map { Event(number: $0, kind: $1, time: nil, seed: 0) }
    }
}
