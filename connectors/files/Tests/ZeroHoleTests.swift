import ConnectorKit
import CoreTypes
import Testing

@testable import FilesConnector

/// Tests of zero-filled holes and oversized lines at arbitrary split and block boundaries.
@Suite struct ZeroHoleTests {
    private let directory = TemporaryDirectory()
    private static let limit = 600

    /// Returns a random file and its lines, with "oversized" for each that exceeds the limit.
    private static func makeFile(_ random: inout SplitMix64, hasLongLines: Bool) -> (bytes: [UInt8], lines: [String]) {
        var bytes = [UInt8](repeating: 0, count: [0, 0, 64, 5_000][Int(random.next() % 4)])
        var lines: [String] = []
        for number in 0..<12 {
            let isLong = hasLongLines && random.next() % 6 == 0
            let padding = String(repeating: "x", count: Int(random.next() % 200) + (isLong ? 3 * self.limit : 0))
            // A run of zeros that is too short for a hole is data.
            let line =
                "\(number)" + String(repeating: "\0", count: [0, 0, 1, 63][Int(random.next() % 4)]) + "." + padding
            lines.append(isLong ? "oversized" : line)
            let hole = [UInt8](repeating: 0, count: [64, 65, 200, 5_000][Int(random.next() % 4)])
            let ends: [[UInt8]] = [[10], [10], [10] + hole, hole]
            bytes += Array(line.utf8) + ends[Int(random.next() % 4)]
        }
        return (bytes, lines)
    }

    @Test func `a batch job gets each line once and no hole`() throws {
        for seed: UInt64 in 0..<150 {
            var random = SplitMix64(seed: seed)
            let (bytes, expected) = Self.makeFile(&random, hasLongLines: true)
            var source = FilesSource(patterns: [try self.directory.write(bytes, to: "text")], isRecursive: nil)
            source.encoding = .utf8
            let framing = Framing.lines(lengthLimit: Self.limit)
            let block = SourceBlock(capacity: [16, 100, 600][Int(random.next() % 3)])
            block.acceptsOversizedLines = true
            var lines: [String] = []

            for split in try source.enumerateSplits(framing: framing, targetBytes: Int64(50 + random.next() % 3_000)) {
                let reader = try source.makeReader(for: split, framing: framing)
                while try reader.poll(into: block) == .block {
                    let text = unsafe Array(UnsafeRawBufferPointer(start: block.base, count: block.count))
                    let found = text.split(separator: 10).map { String(decoding: $0, as: UTF8.self) }
                    lines += block.exceededLimit == nil ? found : ["oversized"]
                }
                reader.close()
            }

            #expect(lines == expected, "seed \(seed)")
        }
    }

    @Test func `a follower gets each line once and no hole, across a restart`() throws {
        for seed: UInt64 in 0..<50 {
            var random = SplitMix64(seed: seed)
            let (bytes, expected) = Self.makeFile(&random, hasLongLines: false)
            let path = try self.directory.write(bytes + Array("last\n".utf8), to: "text")
            let former = FollowingRun(path, in: FollowingEnvironment(encoding: .utf8))
            let first = try former.process(limit: Int(random.next() % 12))

            let rest = try FollowingRun(path, from: former.checkpoint, in: FollowingEnvironment(encoding: .utf8)).read()

            #expect(first + rest == expected + ["last"], "seed \(seed)")
        }
    }
}
