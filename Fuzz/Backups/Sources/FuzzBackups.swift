import APIClient
import BackupCore

/// Parses the input as the manifest of a backup, as a listing with one key on each line, and as a program to mask.
///
/// No input may cause a trap, and retention must keep the newest complete backup.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzBackups(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    let input = unsafe Array(UnsafeBufferPointer(start: bytes, count: count))
    _ = BackupManifest(parsing: input)
    precondition(MaskedProgram(input).bytes.count == count, "masking keeps all positions")
    let series = BackupSeries(keys: String(decoding: input, as: UTF8.self).split(separator: "\n").map(String.init))
    guard let newest = series.complete.last else { return 0 }
    let (manifests, others) = series.obsolete(after: newest, keeping: 1)
    precondition((manifests + others).allSatisfy { BackupSeries.number(in: $0) ?? .max < newest }, "only older keys")
    return 0
}
