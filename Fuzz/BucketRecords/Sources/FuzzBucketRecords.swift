import FilesConnector

/// Parses the input as each of the records that a sink keeps in a bucket or in a checkpoint.
///
/// No input may cause a trap, and an accepted record must round-trip.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzBucketRecords(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    guard let bytes = unsafe bytes else { return 0 }
    let input = unsafe Array(UnsafeBufferPointer(start: bytes, count: count))
    if let manifest = BucketManifest(input) { precondition(BucketManifest(manifest.bytes) == manifest) }
    if let owner = BucketOwner(input) { precondition(BucketOwner(owner.bytes) == owner) }
    if let token = BucketToken(String(decoding: input, as: UTF8.self)) {
        precondition(BucketToken(token.text) == token)
    }
    return 0
}
