import ConnectorKit
import CoreTypes
import EngineTestKit
import JobPlan
import Testing

@testable import Engine

/// Tests the tracking of the records that cause an aggregate to fail.
@Suite struct MisfitValuesTests {
    private static func misfits(_ texts: [String], reduction: String = "(sum values)") throws -> [MisfitRecord] {
        let program = try JobProgram.make(
            map: #"(lambda (line) (let ((f (split line " "))) (emit (nth f 0) (or (parse-float (nth f 1)) false))))"#,
            reduce: "(lambda (key values) (emit key \(reduction)))"
        )
        let job = try program.compiled(PlanOptions(parallelism: 1, kernelsEnabled: false))
        var stage = try job.makeMapStage(subtask: 0, attempt: 1, sink: InMemorySink(), deadLetters: nil)
        for (number, text) in texts.enumerated() {
            let split = Split(id: SplitID(rawValue: number), resource: "\(number)", start: 0, end: nil, weightBytes: 0)
            let block = SourceBlock(capacity: max(text.utf8.count, 1))
            for (index, byte) in text.utf8.enumerated() {
                unsafe block.base.storeBytes(of: byte, toByteOffset: index, as: UInt8.self)
            }
            block.count = text.utf8.count
            stage.begin(block, of: split)
            while try stage.step() {}
            try stage.endSplit()
        }
        try stage.finish()
        return stage.misfits
    }

    @Test func `the record of each non-numeric value is identified by file, offset and line`() throws {
        let numbers = (0..<500).map { "ann \($0)\n" }.joined()

        let misfits = try Self.misfits(["ann 1\nbob 2\n", numbers + "bob x\nann 3\n", "ann 1,5\r\n"])

        #expect(misfits.map(\.group) == [RecordPlace(ofKey: "bob"), RecordPlace(ofKey: "ann")])
        #expect(misfits.map(\.value) == ["false", "false"])
        #expect(
            misfits.map(\.place) == [
                RecordPlace(resource: "1", offset: Int64(numbers.utf8.count)), RecordPlace(resource: "2", offset: 0),
            ]
        )
        #expect(misfits.map { String(decoding: $0.line, as: UTF8.self) } == ["bob x", "ann 1,5"])
    }

    @Test func `nothing is recorded if values are only counted`() throws {
        #expect(try Self.misfits(["ann x\n"], reduction: "(count values)").isEmpty)
    }
}
