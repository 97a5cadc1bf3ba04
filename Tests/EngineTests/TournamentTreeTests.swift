import CoreTypes
import EngineTestKit
import SeedKit
import Testing

@testable import Engine

@Suite struct TournamentTreeTests {
    @Test(arguments: Seeds.first(10))
    func `the smallest time matches a linear search, and the first of equal times wins`(seed: UInt64) {
        var random = SplitMix64(seed: seed)
        var tree = TournamentTree()
        var model: [Int64] = []

        for _ in 0..<300 {
            let time = random.next(in: 0..<10) == 0 ? TournamentTree.absent : Int64(random.next(in: -20..<20))
            if model.isEmpty || random.next(in: 0..<4) == 0 {
                tree.append(time)
                model.append(time)
            } else {
                let place = random.next(in: 0..<model.count)
                tree[place] = time
                model[place] = time
            }

            let smallest = model.min() ?? TournamentTree.absent
            #expect(tree.smallest == smallest, "seed \(seed)")
            #expect(tree.indexOfSmallest == (smallest == TournamentTree.absent ? nil : model.firstIndex(of: smallest)))
        }
    }
}
