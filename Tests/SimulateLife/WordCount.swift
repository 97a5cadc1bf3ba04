import APIClient
import CoreTypes
import Foundation
import JobExecution
import JobsCore
import SimulatedKernel

/// The word count of the specification, over files that are on one node, on some, or copied to all.
final class WordCount: BatchProgram {
    private let hosts: Hosts
    private let world: World
    private var random: SplitMix64
    private var number = 0
    private var counts: [String: Int] = [:]

    init(_ hosts: Hosts) {
        (self.hosts, self.world) = (hosts, hosts.world)
        self.random = SplitMix64(seed: hosts.world.kernel.scheduler.random.next())
    }

    private var output: String { "/files/out\(self.number)" }

    func begin(_ number: Int) -> String {
        (self.number, self.counts) = (number, [:])
        let machines = self.hosts.machines.shuffled(using: &self.random)
        let holders = machines.prefix(self.random.next(in: 1..<machines.count + 1))
        let isCopied = self.random.chance(percent: 25)
        self.world.reached.insert(isCopied ? "copied files" : "files on \(holders.count) nodes")
        for index in 0..<self.random.next(in: 1..<7) {
            let words = (0..<self.random.next(in: 1..<200)).map { _ in "w\(self.random.next(in: 0..<20))" }
            for word in words { self.counts[word, default: 0] += 1 }
            let text = words.enumerated().map { $1 + ($0 % 7 == 6 ? "\n" : " ") }.joined().dropLast() + "\n"
            for machine in isCopied ? machines : [holders[index % holders.count]] {
                machine.disk.putFile("/files/in\(number)/\(index).txt", Array(text.utf8))
            }
        }
        return """
            (define-mapreduce word-count
              :input (distributed-files "/files/in\(number)/*")
              :output (distributed-path "\(self.output)")
              :map (lambda (key line) (for (word (split line #"\\s+")) (emit word 1)))
              :reduce (lambda (word counts) (emit word (sum counts)))
              :partitions 5
              :combiner sum)
            (let ((job (submit-job word-count)))
              (await (job:wait-completion job))
              (println "total" (sum (map second (job:get-results job)))))
            """
    }

    /// Returns the number of machines on which the output is marked as complete, after checking each.
    @discardableResult
    private func checkOutputs() -> Int {
        let complete = self.hosts.machines.filter { $0.disk[self.output + "/_SUCCESS"] != nil }
        for machine in complete {
            let parts = machine.disk.files(in: self.output).filter { $0.hasPrefix(self.output + "/part-") }
            let lines = parts.flatMap { machine.disk[$0] ?? [] }.text.split(separator: "\n").map(String.init)
            guard lines.sorted() == self.counts.map({ "\($0)\t\($1)" }).sorted() else {
                self.world.violate(
                    "no row is wrong or repeated",
                    "machine \(machine.number) has \(lines) in \(self.output)"
                )
            }
        }
        return complete.count
    }

    func observe() { self.checkOutputs() }

    func check(_ job: JobDocument) {
        guard job.result.json.contains("\"total \(self.counts.values.reduce(0, +))\""), self.checkOutputs() > 0 else {
            self.world.violate("the output equals a recomputation", job.json)
        }
    }
}
