import DataCore
import Engine
import Testing

@testable import ActorsCore

@Suite struct FailureNoticeExecutorTests {
    private static let request = ActorRequest(client: 1, number: 2)

    private static func homes(of node: UInt32, up: [UInt32]) -> TransientPlacement {
        TransientPlacement(itself: node, nodes: ActorNodes(up: up, names: [:]), owners: up)
    }

    /// Returns a store with the failure notice for a request, written by turn 1 of incarnation 7 of node 2.
    private static func makeStore() throws -> DataStore {
        let notice = FailureNotice(
            maker: FailureNotice.Maker(node: 2, incarnation: 7, turn: 1),
            recipient: self.request.replyKey,
            content: [9]
        )
        let key = try #require(FailureNotice.key(of: self.request, in: "shop.fl"))
        var store = DataStore()
        _ = store.perform(.transact(DataTransaction(operations: [.set(key, notice.encoded, milliseconds: nil)])), at: 1)
        return store
    }

    @Test(
        arguments: [
            (node: 1, incarnation: 5, up: [1, 2], isDue: false), (1, 5, [1], true), (1, 5, [], false),
            (2, 7, [1, 2], false), (2, 8, [1, 2], true),
        ] as [(node: UInt32, incarnation: UInt64, up: [UInt32], isDue: Bool)]
    )
    func `a failure notice is due if its node is down or has restarted`(
        row: (node: UInt32, incarnation: UInt64, up: [UInt32], isDue: Bool)
    ) throws {
        var executor = FailureNoticeExecutor(program: "shop.fl", incarnation: row.incarnation)
        executor.use(Self.homes(of: row.node, up: row.up))

        let transactions = executor.inspect(at: try Self.makeStore(), now: 0)

        #expect(transactions.count == (row.isDue ? 1 : 0))
    }

    @Test func `a failure notice is due if its actor stopped while its node was disconnected`() throws {
        var executor = FailureNoticeExecutor(program: "shop.fl", incarnation: 7)
        executor.use(Self.homes(of: 2, up: [1, 2]))

        executor.execute(try #require(FailureNotice.key(of: Self.request, in: "shop.fl")))

        #expect(executor.inspect(at: try Self.makeStore(), now: 0).count == 1)
    }

    @Test func `a failure notice is due if its turn has an unknown outcome, and takes effect once`() throws {
        var store = try Self.makeStore()
        var executor = FailureNoticeExecutor(program: "shop.fl", incarnation: 7)
        executor.use(Self.homes(of: 2, up: [1, 2]))

        executor.doubt(executor.makeMaker())
        let transaction = try #require(executor.inspect(at: store, now: 0).first)
        let outcomes = (2...3).map { store.perform(.transact(transaction), at: $0) }

        #expect(outcomes == [.done(version: 2, items: []), .conflict(read: 0)])
        #expect(store[Self.request.replyKey]?.value == [9])
        #expect(store.bytes[FailureNotice.space(of: "shop.fl")] == nil)
    }
}
