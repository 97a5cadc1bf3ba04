import CoreTypes
import JobPlan
import SeedKit
import Testing

@testable import Engine

/// Checks that each record is in exactly one part of a file, wherever the file is split.
@Suite struct CSVRecordStartsTests {
    @Test(arguments: Seeds.first(4))
    func `record starts match those found by reading the whole file`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        let pieces = ["a", "\"", "\"", ",", "\n", "\r\n", " ", "\\", "#", "\"\"", "more than sixteen bytes"]
        for round in 0..<150 {
            let text = (0..<Int(random.next() % 60)).map { _ in pieces[Int(random.next() % 11)] }.joined()
            var dialect = CSVDialect(separator: UInt8(ascii: ","))
            if random.next() % 2 == 0 { dialect.escape = UInt8(ascii: "\\") }
            if random.next() % 2 == 0 { dialect.comment = UInt8(ascii: "#") }
            let bytes = Array(text.utf8)
            let offsets = try Self.offsets(bytes, dialect)
            for edge in 1..<max(bytes.count, 1) {
                let start = Self.start(bytes, edge: edge, cut: 1 + Int(random.next() % 20), CSVSyntax(dialect))

                let place = "seed \(seed), round \(round), edge \(edge) of \(text.debugDescription)"
                let found = try Self.offsets(Array(bytes[start...]), dialect).map { $0 + start }
                #expect(found == offsets.filter { $0 >= edge }, "\(place)")
            }
        }
    }

    private static func start(_ bytes: [UInt8], edge: Int, cut: Int, _ syntax: CSVSyntax) -> Int {
        var scan = CSVRecordStarts(syntax)
        for start in stride(from: 0, to: bytes.count, by: cut) {
            let block = StableBytes(Array(bytes[start..<min(start + cut, bytes.count)]))
            if let found = scan.scan(block.bytes, at: Int64(start), edge: Int64(edge)) { return Int(found) }
        }
        return bytes.count
    }

    /// Returns the offsets of all records, including rejected ones.
    private static func offsets(_ bytes: [UInt8], _ dialect: CSVDialect) throws -> [Int] {
        var reader = CSVReader(dialect: dialect)
        let block = StableBytes(bytes)
        var offsets: [Int] = []
        reader.beginResource(isMessage: true)
        try reader.begin(block.bytes, at: 0)
        while try reader.next() != .exhausted { offsets.append(Int(reader.recordOffset)) }
        while try reader.finishResource() != .exhausted { offsets.append(Int(reader.recordOffset)) }
        return offsets
    }
}
