import TestFiles

/// Parses the input as a file of tests.
///
/// No input may cause a trap, and the rows of an expectation must satisfy it.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzTestFiles(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    let input = unsafe Array(UnsafeBufferPointer(start: bytes, count: count))
    let tests = (try? TestFileParser.tests(in: input)) ?? []
    for list in tests.flatMap(\.steps).compactMap(\.expectation) {
        precondition(list.difference(from: list.rows).isEmpty, "rows equal themselves")
        precondition(list.rowBytes.upperBound <= count, "the rows are in the file")
    }
    return 0
}
