import DataCore
import Testing

@testable import ActorSimulation

@Suite struct SimulatedLogTests {
    @Test func `a lagging reader sees the old state until it is advanced`() throws {
        var log = SimulatedLog(readerCount: 2)
        let key = try #require(DataKey("map:m", "k".utf8))

        _ = log.commit(.transact(DataTransaction(operations: [.set(key, [1], milliseconds: nil)])))
        log.advance(0, by: 1)

        #expect(log.store(of: 0)[key]?.value == [1])
        #expect(log.store(of: 1)[key] == nil && log.delay(of: 1) == 1)
    }
}
