import ClusterMessages

/// Decodes arbitrary bytes as a message between nodes.
///
/// The decoder must not trap, and a message that it accepts must encode to bytes that decode to the same message.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzClusterMessages(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    let input = unsafe Array(UnsafeBufferPointer(start: bytes, count: count))
    guard let encoded = try? Weir_Cluster_ClusterMessage(serializedBytes: input).serializedBytes() else { return 0 }
    let again = try? Weir_Cluster_ClusterMessage(serializedBytes: encoded).serializedBytes()
    precondition(again == encoded, "encoding is stable")
    return 0
}
