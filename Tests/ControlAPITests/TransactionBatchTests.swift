import DataCore
import Testing

@testable import ControlAPI

/// What several transactions do that are committed as one.
@Suite struct TransactionBatchTests {
    private static func member(_ operations: String...) throws -> TransactionBatch.Member {
        let body = #"{"operations":[\#(operations.joined(separator: ","))]}"#
        return TransactionBatch.Member(requested: try RequestedTransaction(json: Array(body.utf8)), remembered: nil)
    }

    private static func batch(_ members: [TransactionBatch.Member]) -> TransactionBatch {
        let keys = Set(members.flatMap(\.reads)).sorted()
        return TransactionBatch(keys, keys.map { _ in nil })
    }

    private static let add = #"{"op":"add","map":"m","key":"a","value":1}"#

    @Test func `each adds to what those before it left, and one value is written`() throws {
        let members = try (0..<3).map { _ in try Self.member(Self.add) }
        var batch = Self.batch(members)

        let isTaken = members.map { batch.add($0) }
        let texts = try (0..<3).map { try batch.reply($0, version: 7, items: []).text }

        #expect(isTaken == [true, true, true])
        #expect(texts == ["[1]", "[2]", "[3]"])
        #expect(batch.transaction.operations.count == 1)
        #expect(batch.transaction.reads.count == 1)
    }

    @Test func `one that is refused leaves nothing, and the others count`() throws {
        let members = [
            try Self.member(Self.add, #"{"op":"test","map":"m","key":"a","value":5}"#), try Self.member(Self.add),
        ]
        var batch = Self.batch(members)

        for member in members { _ = batch.add(member) }

        #expect(throws: Problem.self) { try batch.reply(0, version: 7, items: []) }
        #expect(try batch.reply(1, version: 7, items: []).text == "[1]")
    }

    @Test func `whoever reads what was just written gets the version that it will have`() throws {
        let members = [try Self.member(Self.add), try Self.member(#"{"op":"get","map":"m","key":"a"}"#)]
        var batch = Self.batch(members)

        for member in members { _ = batch.add(member) }

        #expect(try batch.reply(1, version: 7, items: []).text == #"[{"value":1,"version":7}]"#)
    }

    @Test func `whoever takes an item is alone`() throws {
        let members = [
            try Self.member(Self.add), try Self.member(#"{"op":"dequeue","queue":"q"}"#), try Self.member(Self.add),
        ]
        var batch = Self.batch(members)
        var other = Self.batch(members)

        let isTaken = members.map { batch.add($0) }
        let isTakenAfter = members.dropFirst().map { other.add($0) }

        #expect(isTaken == [true, false, true])
        #expect(isTakenAfter == [true, false])
    }
}
