import Foundation
import JobPlan
import Testing

@testable import WorkerService

@Suite struct ReleasedLabelTests {
    @Test func `the label of a shuffle file keeps its counters`() throws {
        let tests = URL(filePath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
        let text = try String(contentsOf: tests.appending(path: "Released/counters/label.txt"), encoding: .utf8)
        let label = text.split(whereSeparator: \.isWhitespace).compactMap { UInt8($0, radix: 16) }

        let stored = try StoredOutput(label: label)

        #expect(stored.counters.sums == ["lines": 3, "rest": -7])
        #expect(stored.label == label)
    }
}
