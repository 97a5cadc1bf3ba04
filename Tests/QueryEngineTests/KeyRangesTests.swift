import QueryEngine
import Testing

@Suite struct KeyRangesTests {
    private static func sample(_ keys: some Sequence<UInt8>, weight: Int = 1) -> KeySample {
        var sample = KeySample()
        (sample.keys, sample.weight) = (keys.map { [$0] }, weight)
        return sample
    }

    @Test func `ranges have equal numbers of rows`() {
        #expect(KeySample.boundaries(of: [Self.sample((0..<100).reversed())], rangeCount: 4) == [[25], [50], [75]])
    }

    @Test func `a key counts as often as the rows that it stands for`() {
        let samples = [Self.sample(0..<10, weight: 9), Self.sample(10..<100)]

        #expect(KeySample.boundaries(of: samples, rangeCount: 2) == [[10]])
    }

    @Test func `a frequent key takes one range, and the other keys share the rest`() {
        let samples = [Self.sample([0], weight: 1_000), Self.sample(1..<31)]

        #expect(KeySample.boundaries(of: samples, rangeCount: 4) == [[1], [11], [21]])
    }

    @Test func `an empty sample has no boundaries`() { #expect(KeySample.boundaries(of: [], rangeCount: 4).isEmpty) }
}
