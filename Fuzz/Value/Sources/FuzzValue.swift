import Engine

/// Decodes the fuzzer's input as a value, as two keys to compare, as an aggregate state and as a record filter.
///
/// No input may cause a trap or use disproportionate memory. Accepted input must round-trip, and an accepted state must
/// support computing results and merging.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzValue(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    guard let bytes = unsafe bytes, count > 0 else { return 0 }
    let input = unsafe Bytes(start: bytes, count: count)
    readValue(input)
    readState(input)
    let middle = count / 2
    compareKeys(input.slice(0, middle), input.slice(middle, count))
    filterRecord(input)
    return 0
}

/// Applies the first line, as a condition, to the rest of the input in each form of a sampled record.
private func filterRecord(_ bytes: Bytes) {
    let parts: [ArraySlice<UInt8>] = bytes.array.split(separator: UInt8(ascii: "\n"), maxSplits: 1)
    guard parts.count == 2,
        let filter = try? RecordFilter(conditions: [String(decoding: parts[0], as: UTF8.self)], text: "")
    else { return }
    let records: [TappedRecord] = [.json, .text, .encoded].map { TappedRecord($0, Array(parts[1])) }
    precondition(TappedRecord.examine(records, with: [filter]).count == records.count, "a sampled record is lost")
}

/// Checks that the comparison of two keys is antisymmetric.
///
/// Invalid encodings may compare in any order.
private func compareKeys(_ left: Bytes, _ right: Bytes) {
    let order = ValueCodec.compareEncodedKeys(left, right)
    let reversed = ValueCodec.compareEncodedKeys(right, left)
    var arena = Arena(limitBytes: 64 << 20)
    for key in [left, right] {
        guard (try? ValueCodec.decode(key, in: &arena, text: .borrowed)) != nil else { return }
    }
    precondition(order.signum() == -reversed.signum(), "the order of two keys depends on the order of the arguments")
}

private func readValue(_ bytes: Bytes) {
    var arena = Arena(limitBytes: 64 << 20)
    guard let value = try? ValueCodec.decode(bytes, in: &arena, text: .borrowed) else {
        precondition(arena.usedBytes <= 32 * bytes.count + 1_024, "rejected input used disproportionate memory")
        return
    }
    var written = ByteBuffer()
    do throws(ValueWalkError) {
        try ValueCodec.encodeNamingFunctions(value, into: &written)
    } catch {
        preconditionFailure("a decoded value cannot be encoded")
    }
    precondition(Bytes.areEqual(written.bytes, bytes), "a value has two encodings")
}

private func readState(_ bytes: Bytes) {
    var arena = Arena(limitBytes: 64 << 20)
    guard var state = try? AggregateState(decoding: bytes, in: &arena) else { return }
    _ = (state.sum(), state.mean(), state.minimumValue(), state.maximumValue())
    var written = ByteBuffer()
    state.encode(into: &written)
    guard let again = try? AggregateState(decoding: written.bytes, in: &arena) else {
        preconditionFailure("a state that was written cannot be read")
    }
    state.merge(again)
    _ = (state.sum(), state.mean(), state.minimumValue(), state.maximumValue())
}
