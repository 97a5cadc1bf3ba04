import RowState

/// Restores the input as a chunk of the state of rows, and checkpoints and restores the result.
///
/// No input may cause a trap, and the second restore must succeed with the same number of keys.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzRowState(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    guard let bytes = unsafe bytes else { return 0 }
    let chunk = unsafe Array(UnsafeBufferPointer(start: bytes, count: count))
    let (first, second) = (makeStore(), makeStore())
    // The second pass applies the chunk's replacements to existing entries.
    for _ in 0..<2 { try? first.restore(chunk) }
    do {
        try first.finishRestoring(keeping: [])
        for piece in try first.freeze(1) { try piece.content?.encode { try second.restore($0) } }
        precondition(first.keyCount == second.keyCount, "a checkpoint contains every key")
        while try !first.removeExpired(before: .max, limit: 100).isDone {}
        while try first.popTimer(through: .max) != nil {}
    } catch {
        preconditionFailure("restored state must be usable: \(error)")
    }
    return 0
}

private func makeStore() -> RowStateStore {
    RowStateStore(subtask: 0, parallelism: 1, budgetBytes: 1 << 30, expiresKeys: true) { throw CancellationError() }
}
