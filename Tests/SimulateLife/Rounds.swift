import APIClient
import Foundation
import JobExecution
import JobsCore
import ModelConnectors

/// An iterative program, which halves numbers in a bucket until a counter is zero.
final class Rounds: BatchProgram {
    private let world: World
    private var number = 0

    /// The time of the commit of each round of the current program whose successor has committed.
    private var settled: [Int: Int64] = [:]

    private static let amounts = [3, 8, 13, 21]

    /// The number of amounts above 1 that each round reads.
    private static let counters = [4, 3, 3, 1, 0]

    init(_ world: World) { self.world = world }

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

    func begin(_ number: Int) -> String {
        (self.number, self.settled) = (number, [:])
        self.world.bucket.change { bucket in
            for (index, amount) in Self.amounts.enumerated() {
                let line = #"{"key":"k\#(index)","value":\#(amount)}"# + "\n"
                bucket.put("\(self.folder(0))/part-\(index).json", Array(line.utf8), modifiedAt: 0)
            }
        }
        return self.source
    }

    func check(_ job: JobDocument) {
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
}
