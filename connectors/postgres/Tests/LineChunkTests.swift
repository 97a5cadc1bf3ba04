import Columns
import CoreTypes
import SeedKit
import Testing

@testable import PostgresConnector

struct LineChunkTests {
    private typealias Rows = [String?: [String: String?]]

    private static let layouts =
        [["k"], ["k", "a"], ["k", "b\t"], ["k", "a", "b\t"]].map { LineLayout(action: .upsert, keyCount: 1, names: $0) }
        + [LineLayout(action: .delete, keyCount: 1, names: ["k"])]

    private static func apply(_ layout: LineLayout, _ values: [String?], to rows: inout Rows) {
        switch layout.action {
        case .truncate: rows = [:]
        case .delete: rows[values[0]] = nil
        default: rows[values[0], default: [:]].merge(zip(layout.names, values)) { $1 }
        }
    }

    @Test(arguments: Seeds.first(40))
    func `merged statements have the effect of the rows in order`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        var (chunk, expected, actual) = (LineChunk(), Rows(), Rows())

        for step in 1...200 {
            let isTruncation = Int.random(in: 0..<60, using: &random) == 0
            let layout =
                isTruncation ? LineLayout(action: .truncate) : Self.layouts[Int.random(in: 0..<5, using: &random)]
            let values = layout.names.map { $0 == "k" ? "\(Int.random(in: 0..<6, using: &random))" : "\(step)" }
            withExtendedLifetime(layout.header) { chunk.text.append($0.bytes) }
            chunk.text.append(string: values.joined(separator: "\t") + "\n")
            Self.apply(layout, values, to: &expected)
            guard step.isMultiple(of: 25) else { continue }
            try chunk.parse()
            for group in chunk.groups(of: chunk.rows.indices) {
                let rows = group.rows.map { LineLayout.values(in: chunk.line(Int($0))) }
                #expect(Set(rows.map { $0[0] }).count == rows.count)
                for row in rows { Self.apply(group.layout, row, to: &actual) }
            }
            chunk.removeRows()
            #expect(actual == expected, "seed \(seed)")
        }
    }
}
