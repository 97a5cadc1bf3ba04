@testable import QueryExecution

/// Reads the input as the plan that a manager sends to its workers, and as SQL text that may contain secrets.
///
/// No input may cause a trap, and masking must keep all offsets valid.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzSQLJob(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    guard let bytes = unsafe bytes else { return 0 }
    let input = unsafe Array(UnsafeBufferPointer(start: bytes, count: count))
    _ = try? WorkerPlan(input)
    precondition(SQLSecrets(in: input).masked.count == input.count, "masking keeps the length of the text")
    return 0
}
