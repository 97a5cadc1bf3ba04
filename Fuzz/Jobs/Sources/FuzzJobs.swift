import ClusterCore
import CoreTypes
import JobsCore

/// Applies the parts of the input between bytes 254 as commands to a job catalog, and decodes each as a reply.
///
/// Nothing may trap, because an entry that crashes one replica crashes them all, and the snapshot must be readable.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzJobs(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    guard let bytes = unsafe bytes else { return 0 }
    let input = unsafe Array(UnsafeBufferPointer(start: bytes, count: count))
    var (catalog, copy) = (JobCatalog(), JobCatalog())
    for (index, part) in zip(UInt64(1)..., input.split(separator: 254).map(Array.init)) {
        _ = try? catalog.apply(part, at: LogIndex(rawValue: index))
        _ = (JobCatalog.jobs(from: part), JobCatalog.generationJobs(from: part))
    }
    for number in 0... {
        guard let part = catalog.part(number) else { break }
        precondition(copy.restore(part[...]) && copy.part(number) == part, "a snapshot must round-trip")
    }
    let reply = catalog.reply(JobCatalog.generationsQuery)
    precondition(reply == copy.reply(JobCatalog.generationsQuery), "both replicas have the same views")
    return 0
}
