import ConnectorKit
import CoreTypes
import Foundation
import Platform
import Testing

@testable import JobExecution

@Suite struct OutputOrderTests {
    private struct Record {
        let key: String?
        let time: Int64
        let value: String
    }

    /// Writes two epochs for each writer, and returns the values in the order of their delivery.
    private func delivered(
        _ writers: [[Record]],
        memoryBytes: Int = 8 << 10,
        sorts: Bool = true,
        ages: [Int: Int] = [:]
    ) throws -> [String] {
        let (disk, directory) = (LocalDisk(), NSTemporaryDirectory() + "weir-order-\(UUID().uuidString)")
        try disk.createDirectory(directory)
        defer { try? FileManager.default.removeItem(atPath: directory) }
        var tokens: [String] = []
        let block = OutputBlock()
        for (subtask, records) in writers.enumerated() {
            let writer = OutboxWriter(
                disk: disk,
                directory: directory,
                label: OutboxLabel(writer: subtask, age: ages[subtask])
            )
            for (index, record) in records.enumerated() {
                block.removeAll()
                unsafe Array((record.key ?? "").utf8).withUnsafeBytes { key in
                    unsafe Array(record.value.utf8).withUnsafeBytes {
                        unsafe block.append(key: record.key == nil ? nil : key, value: $0, timestamp: record.time)
                    }
                }
                _ = try writer.write(block, from: 0)
                if index == records.count / 2 { tokens += try writer.endEpoch(9) }
            }
            tokens += try writer.endEpoch(10)
        }
        let sorter = OutboxSorter(directory: directory, on: disk, memoryBytes: memoryBytes, now: 1_000_000)
        var merge = try sorter.merge(tokens, sorts: sorts)
        var values: [String] = []
        repeat {
            try merge.read(into: block)
            for index in 0..<block.count {
                unsafe block.withRecord(index) { _, value, _ in
                    unsafe values.append(value.map { unsafe String(decoding: $0, as: UTF8.self) } ?? "")
                }
            }
        } while block.count > 0
        return values
    }

    private func random(_ seed: UInt64, keyCount: Int) -> [[Record]] {
        var random = SplitMix64(seed: seed)
        return (0..<3).map { writer in
            (0..<500).map { index in
                let key = index % 2 == 0 ? nil : "\(writer)-\(Int.random(in: 0..<keyCount, using: &random))"
                return Record(
                    key: key,
                    time: .random(in: 0..<100_000, using: &random),
                    value: "\(key ?? "") \(writer) \(index)"
                )
            }
        }
    }

    @Test(arguments: [1, 2, 3] as [UInt64])
    func `a sort that spills equals a stable sort by the newest time of each key`(seed: UInt64) throws {
        let writers = self.random(seed, keyCount: 40)
        var newest: [String: Int64] = [:]
        let model = writers.joined().map { record -> (time: Int64, value: String) in
            let time = max(record.key.flatMap { newest[$0] } ?? .min, record.time)
            if let key = record.key { newest[key] = time }
            return (time, record.value)
        }

        let values = try self.delivered(writers)

        #expect(values == model.sorted { $0.time < $1.time }.map(\.value))
    }

    @Test func `keys that do not fit in memory keep their order`() throws {
        let writers = self.random(1, keyCount: 150)
        func byKey(_ values: [String]) -> [Substring: [String]] {
            Dictionary(grouping: values.filter { !$0.hasPrefix(" ") }) { $0.prefix { $0 != " " } }
        }

        let values = try self.delivered(writers)

        #expect(byKey(values) == byKey(writers.joined().map(\.value)))
    }

    @Test func `a record from a fast clock does not delay the later records of its key`() throws {
        let times: [[Int64]] = [[1_000, 9_000_000, 3_000], [2_000, 4_000]]

        let values = try self.delivered(times.map { $0.map { Record(key: "k", time: $0, value: "\($0)") } })

        #expect(values == ["1000", "9000000", "2000", "3000", "4000"])
    }

    @Test func `a merge keeps the order of a writer and records that span several frames`() throws {
        let records = [9, 1, 5].map {
            Record(key: nil, time: $0 * 1_000, value: String(repeating: "\($0)", count: 3 << 20))
        }

        let values = try self.delivered([records], sorts: false)

        #expect(values == records.map(\.value))
    }

    @Test(arguments: [true, false])
    func `a record follows those with its key from earlier layouts`(sorts: Bool) throws {
        let writers = [1_000, 5_000, 9_000].map { [Record(key: "k", time: $0, value: "\($0)")] }

        #expect(try self.delivered(writers, sorts: sorts, ages: [0: 0, 1: 1, 2: 2]) == ["9000", "5000", "1000"])
    }
}
