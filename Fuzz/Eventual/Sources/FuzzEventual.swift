import EventualCore
import EventualService

/// Passes the fuzzer's input to a replica as a stored record and as a message from another node, and decodes it as a
/// remote call.
///
/// No input may cause a trap, and the replica must be able to read the records that it writes in response.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzEventual(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    guard let bytes = unsafe bytes else { return 0 }
    let input = unsafe Array(UnsafeBufferPointer(start: bytes, count: count))
    _ = try? RemoteCall(input)
    var replica = EventualReplica(node: 1, seed: 1)
    if let record = try? EventualRecord(input) { replica.restore(record) }
    replica.start(isComplete: true, now: 0)
    var inputs = [EventualReplica.Input.members(EventualMembers(replicas: [1, 2]))]
    if let message = try? EventualMessage(input, now: 0) { inputs.append(.received(message, from: 2)) }
    for now in [0, 1_000_000] as [Int64] {
        let output = replica.step(inputs, at: EventualReplica.Moment(now: now, wall: now))
        for record in output.records {
            precondition((try? EventualRecord(record.encoded)) != nil, "a replica reads its own records")
        }
        for (_, message) in output.messages { _ = message.encoded(now: now) }
    }
    return 0
}
