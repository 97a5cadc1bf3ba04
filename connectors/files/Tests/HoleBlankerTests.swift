import Testing

@testable import FilesConnector

@Suite struct HoleBlankerTests {
    /// Lengths of zero runs, and whether each is a hole when text precedes it.
    private static let runs: [(length: Int, isHole: Bool)] = [(1, false), (63, false), (64, true), (200, true)]

    @Test(arguments: [1, 2, 7, 63, 64, 65, 100, 1_000])
    func `holes become newlines wherever the blocks are cut`(cut: Int) {
        var text = [UInt8](repeating: 0, count: 4)
        var expected = [UInt8](repeating: 10, count: 4)
        for run in Self.runs + Self.runs.reversed() + Self.runs {
            text += [97] + [UInt8](repeating: 0, count: run.length)
            expected += [97] + [UInt8](repeating: run.isHole ? 10 : 0, count: run.length)
        }
        var blanker = HoleBlanker(precedingZeros: 0)
        var result: [UInt8] = []

        for start in stride(from: 0, to: text.count, by: cut) {
            let end = min(start + cut, text.count)
            var block = Array(text[start..<end])
            let following = text[end...].prefix(ZeroHole.minimum).prefix { $0 == 0 }.count
            unsafe block.withUnsafeMutableBytes { bytes in
                guard let base = bytes.baseAddress else { return }
                unsafe blanker.blank(base, count: bytes.count, at: Int64(start), followingZeros: following)
            }
            result += block
        }

        #expect(result == expected)
    }
}
