@testable import CommandLineTool
import Engine
import JobPlan
import WireFormat

/// Parses the fuzzer's input as the lines of a history and checks the history.
///
/// Nothing may trap. A parse error must name its line, and the result of the check must be valid JSON.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzHistory(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    guard let bytes = unsafe bytes else { return 0 }
    let input = unsafe Array(UnsafeBufferPointer(start: bytes, count: count))
    var history = HistoryFile()
    for (index, line) in input.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false).enumerated() {
        do {
            try history.take(Array(line), number: index + 1)
        } catch {
            precondition(error.line == index + 1, "the error names the wrong line")
            return 0
        }
    }
    let reply = Array(history.reply(stepLimit: 1_000, isOrdered: count % 2 == 0).json.text.utf8)
    var arena = Arena(limitBytes: 64 << 20)
    unsafe reply.withUnsafeBufferPointer { buffer in
        guard let start = buffer.baseAddress else { return }
        let text = unsafe Bytes(start: start, count: buffer.count)
        precondition((try? JSONReader.read(text, in: &arena)) != nil, "the result is not valid JSON")
    }
    return 0
}
