import ClusterCore
import CoreTypes
import DataCore

/// Has stores of exact data do what libFuzzer comes up with: entries of their log, questions, and parts of snapshots.
///
/// None of it may trap: what one replica doesn't survive, no replica does. What is understood is written as it was read. A store that
/// comes from a snapshot has the same, and does the same, as the one that wrote it.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzData(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    guard let bytes = unsafe bytes else { return 0 }
    let pieces = pieces(of: unsafe Array(UnsafeBufferPointer(start: bytes, count: count)))
    for piece in pieces {
        guard let command = DataCommand(piece.content) else { continue }
        precondition(DataCommand(command.encoded) == command, "a command is written as it was read")
    }
    beginFromSnapshot(pieces)
    continueFromSnapshot(pieces)
    return 0
}

/// What is done one after the other.
private struct Piece {
    enum Kind: UInt8 {
        case command
        case question
        /// Of a snapshot.
        case part
    }

    let kind: Kind
    let content: [UInt8]
}

/// Each is a byte that says what it is, its length in two bytes, the lower first, and its content.
private func pieces(of input: [UInt8]) -> [Piece] {
    var pieces: [Piece] = []
    var rest = input[...]
    while rest.count > 3 {
        let header = Array(rest.prefix(3))
        let content = rest.dropFirst(3).prefix(Int(header[1]) | Int(header[2]) << 8)
        pieces.append(Piece(kind: Piece.Kind(rawValue: header[0] % 3) ?? .command, content: Array(content)))
        rest = rest.dropFirst(3 + content.count)
    }
    return pieces
}

/// A snapshot from somewhere, and what comes then.
private func beginFromSnapshot(_ pieces: [Piece]) {
    var store = DataStore()
    for piece in pieces where piece.kind == .part { _ = store.restore(piece.content[...]) }
    _ = run(pieces, on: &store, from: 1)
    _ = snapshot(of: store, numbers(in: pieces))
}

/// A replica that was there from the beginning, and one that got its snapshot.
private func continueFromSnapshot(_ pieces: [Piece]) {
    var first = DataStore()
    _ = run(pieces, on: &first, from: 1)
    var second = DataStore()
    let numbers = numbers(in: pieces)
    let parts = snapshot(of: first, numbers)
    for part in parts { precondition(second.restore(part[...]), "a snapshot is refused") }
    precondition(snapshot(of: second, numbers) == parts, "a snapshot lacks something")
    precondition(second.bytes == first.bytes && second.byteCount == first.byteCount, "a snapshot weighs something else")
    let next = UInt64(pieces.count) + 1
    let answers = run(pieces, on: &first, from: next)
    precondition(run(pieces, on: &second, from: next) == answers, "two replicas answer differently")
    precondition(snapshot(of: second, numbers) == snapshot(of: first, numbers), "two replicas have something else")
}

/// Does all of it, from an entry of the log on, and returns the answers.
private func run(_ pieces: [Piece], on store: inout DataStore, from start: UInt64) -> [[UInt8]?] {
    pieces.enumerated().map { place, piece in
        switch piece.kind {
        case .command: try? store.apply(piece.content, at: LogIndex(rawValue: start + UInt64(place)))
        case .question: answer(piece.content, of: store)
        case .part: nil
        }
    }
}

/// Nil where replicas may differ: each remembers changes since its own beginning.
private func answer(_ question: [UInt8], of store: DataStore) -> [UInt8]? {
    let answer = store.answer(question)
    if case .changes? = try? DataQuery(question) { return nil }
    return answer
}

/// The parts of a snapshot that may have anything: a thousand others are empty.
private func numbers(in pieces: [Piece]) -> [Int] {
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
