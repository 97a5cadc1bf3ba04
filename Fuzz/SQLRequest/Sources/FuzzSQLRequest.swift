import QueryExecution

@testable import SQLProcess

/// Reads the input as the body of `POST /v1/sql`, and as a statement that `weir sql` routes.
///
/// No input may cause a trap.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzSQLRequest(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    guard let bytes = unsafe bytes else { return 0 }
    let input = unsafe Array(UnsafeBufferPointer(start: bytes, count: count))
    _ = try? SQLRequest.parse(input, format: nil)
    precondition(StatementOutline(input).temporaryOffset ?? 0 <= count, "an offset lies within the text")
    return 0
}
