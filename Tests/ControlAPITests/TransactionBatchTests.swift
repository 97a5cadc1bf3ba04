import DataCore
import Testing

@testable import ControlAPI

/// Tests several transactions that are committed as one batch.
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

    @Test func `each addition sees the previous ones, and only one value is written`() throws {
        let members = try (0..<3).map { _ in try Self.member(Self.add) }
        var batch = Self.batch(members)

        let isTaken = members.map { batch.add($0) }
        let texts = try (0..<3).map { try batch.reply($0, version: 7, items: []).text }

        #expect(isTaken == [true, true, true])
        #expect(texts == ["[1]", "[2]", "[3]"])
        #expect(batch.transaction.operations.count == 1)
        #expect(batch.transaction.reads.count == 1)
    }

    @Test func `a refused transaction has no effect, and the others commit`() throws {
        let members = [
            try Self.member(Self.add, #"{"op":"test","map":"m","key":"a","value":5}"#), try Self.member(Self.add),
        ]
        var batch = Self.batch(members)

        for member in members { _ = batch.add(member) }

        #expect(throws: Problem.self) { try batch.reply(0, version: 7, items: []) }
        #expect(try batch.reply(1, version: 7, items: []).text == "[1]")
    }

    @Test func `a read of a value written in the same batch returns the batch's version`() throws {
        let members = [try Self.member(Self.add), try Self.member(#"{"op":"get","map":"m","key":"a"}"#)]
        var batch = Self.batch(members)

        for member in members { _ = batch.add(member) }

        #expect(try batch.reply(1, version: 7, items: []).text == #"[{"value":1,"version":7}]"#)
    }

    @Test func `a transaction that dequeues an item gets its own batch`() throws {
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
