import ConnectorKit
import CoreTypes
import Testing

@testable import JobExecution

@Suite struct ListedSplitsTests {
    @Test func `each resource is listed once, in the order of the splits`() {
        let files = ["b.txt", "b.txt", "a.txt", "c.txt", "c.txt"]

        let splits = ListedSplits(
            files.enumerated().map { index, file in
                Split(id: SplitID(rawValue: index), resource: file, start: 0, end: nil, weightBytes: 10)
            }
        )

        #expect(splits.resources == ["b.txt", "a.txt", "c.txt"])
        #expect(splits.totalBytes == 50)
    }
}
