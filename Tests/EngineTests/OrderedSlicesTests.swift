import CoreTypes
import EngineTestKit
import SeedKit
import Testing

@testable import Engine

@Suite struct OrderedSlicesTests {
    private struct Entry: HasStartTime, Equatable {
        let start: Int64
        var note = 0
    }

    @Test(arguments: Seeds.first(10))
    func `slices stay sorted and searchable through insertions, changes and removals`(seed: UInt64) {
        var random = SplitMix64(seed: seed)
        var slices = OrderedSlices<Entry>()
        var model: [Entry] = []
        let span = random.next(in: 1..<3_000)

        for step in 0..<random.next(in: 1..<4_000) {
            let start = random.chance(percent: 30) ? Int64(step) : Int64(random.next(in: 0..<span))
            if let known = model.firstIndex(where: { $0.start == start }) {
                model[known].note = step
                if let position = slices.position(at: start) { slices[position].note = step }
            } else {
                let place = model.firstIndex { $0.start > start } ?? model.count
                model.insert(Entry(start: start), at: place)
                let position = slices.insert(Entry(start: start), at: slices.position(of: start))
                #expect(slices[position].start == start, "seed \(seed)")
            }
            if random.chance(percent: 20) { #expect(slices.removeFirst() == model.removeFirst(), "seed \(seed)") }
        }
        slices.changeAll { $0.note += 1 }

        #expect(slices.count == model.count, "seed \(seed)")
        #expect(slices.map(\.start) == model.map(\.start), "seed \(seed)")
        #expect(slices.reversed().map(\.note) == model.reversed().map { $0.note + 1 }, "seed \(seed)")
        for start in -1...Int64(span) {
            let after = slices[slices.position(of: start)...].first?.start
            #expect(after == model.first { $0.start >= start }?.start, "seed \(seed)")
        }
    }
}
