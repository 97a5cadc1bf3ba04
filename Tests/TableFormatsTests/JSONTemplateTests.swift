import Columns
import CoreTypes
import Engine
import Testing

@testable import TableFormats

@Suite struct JSONTemplateTests {
    private static let values = [
        "1", "0", "-7", "1234567890123456789", "1.5", "2e3", "true", "null", "[1,{\"a\":2}]", "\"\"", "\"plain text\"",
        "\"a\\\"b\"", "\"é\"", "\"12345678\"",
    ]

    private static func record(_ random: inout SplitMix64) -> [UInt8] {
        let value = { (random: inout SplitMix64) in Self.values.randomElement(using: &random) ?? "" }
        return Array("{\"a\":\(value(&random)), \"a long name of a field\": \(value(&random)) }\n".utf8)
    }

    @Test func `a template accepts only valid records, and finds the same values as the parser`() throws {
        var random = SplitMix64(seed: 39)
        let (ranges, starts) = (Buffer(byteCount: 64), Buffer(byteCount: 32))
        var (index, acceptedCount) = (JSONMemberIndex(), 0)
        let padding = [UInt8](repeating: UInt8(ascii: "7"), count: JSONFieldExtractor.readAhead)
        let first = Self.record(&random)
        let example = Buffer(copying: first + padding)
        index.build(example.bytes[0..<first.count].engineBytes, from: 0, recordLimit: 8)
        let made = JSONTemplate(index, in: example.bytes[0..<first.count]) { $0.count > 1 ? ranges.cells() : nil }
        let template = try #require(made)

        for _ in 0..<5_000 {
            var bytes = Self.record(&random) + Self.record(&random)
            let place = Int.random(in: bytes.indices, using: &random)
            switch Int.random(in: 0..<4, using: &random) {
            case 0: bytes[place] = Array("\"\\\n\r\t ,:{}0.eE-\u{7F}é".utf8).randomElement(using: &random) ?? 0
            case 1: bytes.remove(at: place)
            case 2: bytes.removeLast(place)
            default: break
            }
            let buffer = Buffer(copying: bytes + padding)
            defer { extendLifetime(buffer) }
            let text = buffer.bytes[0..<bytes.count]
            guard let found = template.scan(text, from: 0, starts: starts.cells()) else { continue }
            acceptedCount += 1
            index.build(text.engineBytes, from: 0, recordLimit: 8)
            let parsed = index.records.map { record in
                let member = index.members[Int(record.memberEnd) - 1]
                return [record.start, member.valueStart, member.valueEnd]
            }
            let scanned = (0..<found.count).map { row in
                let range = ranges.cells(JSONValueRange.self)[row]
                return [starts.cells(Int32.self)[row], range.start, range.end]
            }
            try #require(scanned == parsed && found.end == index.end, "\(String(decoding: bytes, as: UTF8.self))")
        }

        #expect(acceptedCount > 1_000)
        extendLifetime(example)
    }
}
