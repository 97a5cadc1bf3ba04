import APIClient
import CoreTypes
import Foundation
import JobExecution
import JobsCore
import ModelConnectors
import SimulatedKernel

/// A series of iterative programs on a cluster, each of which halves numbers in a bucket until a counter is zero.
final class Rounds: Pipeline {
    private let life: Life
    private let world: World
    private let cluster: Cluster

    /// The number of the current program, and the input burst at which it was first submitted.
    private var number = 0
    private var startBurst = 0
    private var finishedBurst = -1
    private var isRemoved = false

    /// The time of the commit of each round of the current program whose successor has committed.
    private var settled: [Int: Int64] = [:]

    private static let amounts = [3, 8, 13, 21]

    /// The number of amounts above 1 that each round reads.
    private static let counters = [4, 3, 3, 1, 0]

    init(_ life: Life) {
        self.life = life
        self.world = life.world
        self.cluster = Cluster(life.hosts)
    }

    private var file: String { "rounds\(self.number).fl" }
    private func folder(_ round: some CustomStringConvertible) -> String { "s3://lake/\(self.number)/\(round)" }

    private var source: String {
        """
        (define-mapreduce (halve round)
          :input (distributed-files (str "\(self.folder(""))" (dec round)) :format 'json)
          :output (distributed-path (str "\(self.folder(""))" round) :format 'json)
          :map (lambda ({:key name :value amount})
                 (when (> amount 1) (increment-counter :large))
                 (emit name amount))
          :reduce (lambda (name amounts) (emit name (quot (sum amounts) 2))))
        (define (repeat-from round counts)
          (let ((large (get (job:counters (submit-job (halve round))) :large 0)))
            (if (> large 0) (repeat-from (inc round) (conj counts large)) (conj counts large))))
        (println "counters" (join " " (repeat-from 1 [])))
        """
    }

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
        (self.number, self.startBurst, self.settled) = (self.number + 1, self.life.feed.burst, [:])
        self.world.bucket.change { bucket in
            for (index, amount) in Self.amounts.enumerated() {
                let line = #"{"key":"k\#(index)","value":\#(amount)}"# + "\n"
                bucket.put("\(self.folder(0))/part-\(index).json", Array(line.utf8), modifiedAt: 0)
            }
        }
        self.world.home.machine.disk[self.file] = Array(self.source.utf8)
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
            guard job.restarts?.count ?? 0 >= 7 || isBlamedOnInput else {
                self.world.violate("a job uses its restarts before it fails", job.json)
            }
        } else {
            self.check(job)
            self.finishedBurst = self.startBurst
        }
        self.beginProgram()
    }

    private func check(_ job: JobDocument) {
        let expected = "counters " + Self.counters.map { "\($0)" }.joined(separator: " ")
        guard job.result.json.contains("\"\(expected)\"") else {
            self.world.violate("a counter counts each record once", job.result.json)
        }
        for round in 1...Self.counters.count {
            let text = self.world.bucket.current.objects(under: "\(self.folder(round))/part-").flatMap(\.bytes).text
            let isRight = Self.amounts.enumerated().allSatisfy {
                text.contains(#""key":"k\#($0)","value":\#($1 >> round)}"#)
            }
            guard isRight, text.split(separator: "\n").count == Self.amounts.count else {
                self.world.violate("no row is wrong or repeated", "\(self.folder(round)) has \(text)")
            }
        }
    }

    func observe() {
        let commits = (1...Self.counters.count).map {
            self.world.bucket.current.modifiedAt("\(self.folder($0))/_SUCCESS")
        }
        for (index, time) in commits.dropLast().enumerated() where commits[index + 1] != nil {
            guard let time, self.settled[index, default: time] == time else {
                self.world.violate("a restart repeats no finished round", self.folder(index + 1))
            }
            self.settled[index] = time
        }
    }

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
