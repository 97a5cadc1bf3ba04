import APIClient
import CoreTypes
import Foundation
import JobExecution
import JobsCore
import SimulatedKernel

/// A batch program that is submitted again and again, each time with new input.
protocol BatchProgram: AnyObject {
    /// Creates the input of a submission, and returns its source text.
    func begin(_ number: Int) -> String

    /// Checks the rules that hold at all times.
    func observe()

    /// Checks the result of a submission that has succeeded.
    func check(_ job: JobDocument)
}

/// A series of batch programs on a cluster.
final class BatchPrograms: Pipeline {
    private let life: Life
    private let world: World
    private let cluster: Cluster
    private let program: any BatchProgram

    /// The number of the current program, and the input burst at which it was first submitted.
    private var number = 0
    private var startBurst = 0
    private var finishedBurst = -1
    private var isRemoved = false

    init(_ life: Life, _ program: any BatchProgram) {
        (self.life, self.world, self.program) = (life, life.world, program)
        self.cluster = Cluster(life.hosts)
    }

    private var file: String { "program\(self.number).fl" }

    func deploy() {
        self.cluster.start()
        self.beginProgram()
        self.world.spawn {
            while !self.isRemoved {
                self.advance()
                self.world.pause(500)
            }
        }
    }

    private func beginProgram() {
        (self.number, self.startBurst) = (self.number + 1, self.life.feed.burst)
        self.world.home.machine.disk[self.file] = Array(self.program.begin(self.number).utf8)
    }

    /// Submits the current program, or checks its result and begins the next.
    private func advance() {
        self.observe()
        guard let jobs = self.cluster.jobs, !self.isRemoved else { return }
        guard let listed = jobs.last(where: { $0.program == self.file }) else {
            let options = ["--workers", "--parallelism"].flatMap { [$0, "\(self.world.plan.workerCount)"] }
            // The request of a submission that has failed may still arrive, so its program is not submitted again.
            if !self.cluster.weir(["submit", self.file] + options, seconds: 5).succeeded { self.beginProgram() }
            return
        }
        guard listed.hasEnded, let job = self.cluster.job(listed.id), job.hasEnded else { return }
        if job.state == .failed {
            self.world.reached.insert("failure of a job")
            let isBlamedOnInput = job.result?.failure?.contains("lost while processing the same input") == true
            let isOutOfSpace = job.result?.failure?.contains("ENOSPC") == true
            guard job.restarts?.count ?? 0 >= 7 || isBlamedOnInput || isOutOfSpace else {
                self.world.violate("a job uses its restarts before it fails", job.json)
            }
        } else {
            self.program.check(job)
            self.finishedBurst = self.startBurst
        }
        self.beginProgram()
    }

    func observe() { self.program.observe() }
    func perform(_ kind: EventKind, _ random: inout SplitMix64) {}

    func missingOutput(upTo burst: Int) -> String? {
        self.finishedBurst >= burst ? nil : "\(self.file) has not finished: \((self.cluster.jobs?.last).json)"
    }

    func leftover() -> String? { nil }

    func wrongStatus(_ kinds: [HealthWarning.Kind], cause: String) -> String? { nil }

    func remove() {
        self.isRemoved = true
        self.world.expect("a program ends") {
            self.cluster.jobs.map { $0.first { !$0.hasEnded }?.json } ?? "no node responds"
        }
        self.cluster.expectIdle()
    }
}
