import ConnectorKit

@testable import FilesConnector

/// Decodes the input as each message about followed files, as a page of records and as a table of mounts.
///
/// No input may cause a trap, and a decoded message must round-trip.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzNodeFiles(_ start: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    let bytes = unsafe Array(UnsafeBufferPointer(start: start, count: count))
    if let call = try? FollowCall(bytes) { precondition((try? FollowCall(call.bytes)) == call, "a call round-trips") }
    if let reply = try? FollowReply(bytes) {
        precondition((try? FollowReply(reply.bytes)) == reply, "a reply round-trips")
    }
    _ = RecordPage(bytes).move(into: MessageBlock(capacity: 16), splits: [0, 1])
    let text = String(decoding: bytes, as: UTF8.self)
    _ = MountTable(text, machine: "machine").identify("/data/in")
    if let name = NodeSplitName(text) {
        precondition(NodeSplitName(name.text)?.node == name.node, "a name keeps its node")
    }
    return 0
}
