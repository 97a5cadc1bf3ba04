import CatalogCore

/// Reads the input as the rows of the SQL catalog, and as a job's source with copies of them.
///
/// No input may cause a trap, and every object that was read must survive being copied.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzCatalog(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    guard let bytes = unsafe bytes else { return 0 }
    let input = unsafe Array(UnsafeBufferPointer(start: bytes, count: count))
    var state = PinnedObjects(in: input).catalog
    CatalogHead(input).apply([(.relation("v"), input)], version: 1, to: &state)
    let keys = state.objects.map(\.key)
    let copy = PinnedObjects(in: Array(PinnedObjects.lines(for: keys, in: state).utf8)).catalog
    precondition(keys.allSatisfy { copy[$0]?.kind == state[$0]?.kind }, "a copy has the same objects")
    return 0
}
