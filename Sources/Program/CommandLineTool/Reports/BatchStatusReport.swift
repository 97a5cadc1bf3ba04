import JobsCore
import CoreTypes
import Foundation

/// The metrics of a batch job, as JSON or as a human-readable diagnosis.
struct BatchStatusReport {
    let status: BatchStatus

    init(_ status: BatchStatus) {
        self.status = status
    }

    var json: String {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        // Encoding strings and numbers cannot fail.
        return String(decoding: (try? encoder.encode(self.status)) ?? Data(), as: UTF8.self)
    }

    /// The job's progress, its bottlenecks and a table of its operators.
    var text: String {
        let verdicts = BatchDiagnosis(self.status).verdicts.map { "  \($0)" }
        let operators = self.status.operators
        let table = StageTable(operators)?.lines ?? OperatorTable(operators: operators, now: nil).lines
        return (["\(self.status.job): \(self.status.state)"] + self.advance + verdicts + table).joined(separator: "\n")
    }

    private var advance: [String] {
        guard self.status.totalBytes > 0 else { return [] }
        let read = "\(Quantity.bytes(self.status.inputBytes)) of \(Quantity.bytes(self.status.totalBytes))"
        let rate = "\(Quantity.count(self.status.inputPerSecond)) records/s"
        return ["  read \(read), \(Quantity.bytes(self.status.inputBytesPerSecond))/s, \(rate)"]
    }
}
