import ClusterCore
import CoreTypes
import DataCore

/// Applies the fuzzer's input to transactional stores as log entries, queries and snapshot parts.
///
/// Nothing may trap, because an entry that crashes one replica crashes them all. Accepted commands must round-trip. A
/// store restored from a snapshot must have the same contents and behaviour as the store that wrote the snapshot.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzData(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    guard let bytes = unsafe bytes else { return 0 }
    let pieces = pieces(of: unsafe Array(UnsafeBufferPointer(start: bytes, count: count)))
    for piece in pieces {
        guard let command = DataCommand(piece.content) else { continue }
        precondition(DataCommand(command.encoded) == command, "a command must round-trip")
    }
    startFromSnapshot(pieces)
    continueFromSnapshot(pieces)
    return 0
}

/// One operation on the store, parsed from the input.
private struct Operation {
    enum Kind: UInt8 {
        case command
        case request
        /// A part of a snapshot.
        case part
    }

    let kind: Kind
    let content: [UInt8]
}

/// Splits the input into operations.
///
/// Each operation consists of a kind byte, a two-byte little-endian length, and the content.
private func pieces(of input: [UInt8]) -> [Operation] {
    var pieces: [Operation] = []
    var rest = input[...]
    while rest.count > 3 {
        let header = Array(rest.prefix(3))
        let content = rest.dropFirst(3).prefix(Int(header[1]) | Int(header[2]) << 8)
        pieces.append(Operation(kind: Operation.Kind(rawValue: header[0] % 3) ?? .command, content: Array(content)))
        rest = rest.dropFirst(3 + content.count)
    }
    return pieces
}

/// Restores an arbitrary snapshot and then applies the operations.
private func startFromSnapshot(_ pieces: [Operation]) {
    var store = DataStore()
    for piece in pieces where piece.kind == .part { _ = store.restore(piece.content[...]) }
    _ = run(pieces, on: &store, from: 1)
    _ = snapshot(of: store, numbers(in: pieces))
}

/// Compares a replica that applied the whole log with a replica restored from its snapshot.
private func continueFromSnapshot(_ pieces: [Operation]) {
    var first = DataStore()
    _ = run(pieces, on: &first, from: 1)
    var second = DataStore()
    let numbers = numbers(in: pieces)
    let parts = snapshot(of: first, numbers)
    for part in parts { precondition(second.restore(part[...]), "a valid snapshot was rejected") }
    precondition(snapshot(of: second, numbers) == parts, "the restored snapshot is incomplete")
    precondition(
        second.bytes == first.bytes && second.byteCount == first.byteCount,
        "the restored store has a different size"
    )
    let next = UInt64(pieces.count) + 1
    let replies = run(pieces, on: &first, from: next)
    precondition(run(pieces, on: &second, from: next) == replies, "two replicas returned different replies")
    precondition(snapshot(of: second, numbers) == snapshot(of: first, numbers), "two replicas have different contents")
}

/// Applies the operations, starting at log index `start`, and returns the replies.
private func run(_ pieces: [Operation], on store: inout DataStore, from start: UInt64) -> [[UInt8]?] {
    pieces.enumerated().map { place, piece in
        switch piece.kind {
        case .command: try? store.apply(piece.content, at: LogIndex(rawValue: start + UInt64(place)))
        case .request: reply(piece.content, of: store)
        case .part: nil
        }
    }
}

/// Returns the reply to a query, or nil if the query asks for recent changes.
///
/// Replicas may return different changes, because each records them only from the time it started.
private func reply(_ request: [UInt8], of store: DataStore) -> [UInt8]? {
    let reply = store.reply(request)
    if case .changes? = try? DataQuery(request) { return nil }
    return reply
}

/// Returns the numbers of the snapshot parts that may be non-empty.
///
/// The remaining parts, about a thousand, are always empty.
private func numbers(in pieces: [Operation]) -> [Int] {
    var numbers: Set<Int> = [0]
    for command in pieces.flatMap({ DataBatch.parts(of: $0.content) ?? [$0.content] }) {
        guard case .transact(let transaction) = DataCommand(command) else { continue }
        for operation in transaction.operations {
            switch operation {
            case .set(let key, _, _), .replace(let key, _), .append(let key, _, _): numbers.insert(key.bucket + 1)
            case .lease(_, _, _, let failures): numbers.insert(failures.bucket + 1)
            case .feed: numbers.formUnion((1...8).map { DataKey.bucketCount + $0 })
            default: continue
            }
        }
    }
    return numbers.sorted()
}

private func snapshot(of store: DataStore, _ numbers: [Int]) -> [[UInt8]] { numbers.compactMap { store.part($0) } }
