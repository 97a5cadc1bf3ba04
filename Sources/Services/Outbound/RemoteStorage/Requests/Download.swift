internal import CSHA256
internal import ConnectorKit
internal import Environment
internal import HTTPCalls
internal import HTTPCore
internal import ObjectStorage
internal import Platform

/// The receiver of a request for the first byte of a file, which stores the whole file if the server ignores ranges.
///
/// SAFETY: all state is accessed on the event loop of its call only.
final class Download: BodyReceiver, @unchecked Sendable {
    struct File: Sendable {
        let version: ObjectVersion

        /// A temporary copy, or nil if the server supports ranges.
        var copy: (any DiskFile)?
    }

    /// The maximum size of a copy, beyond which the file is refused.
    private static let bytesLimit: Int64 = 64 << 30

    private var copy: (any DiskFile)?
    private var failure: String?
    private var byteCount: Int64 = 0
    private var hash = weir_sha256_start()

    func start(_ head: OutboundResponse) {
        (self.copy, self.failure, self.byteCount, self.hash) = (nil, nil, 0, weir_sha256_start())
        guard head.status != 206, head.contentRange == nil else { return }
        do { self.copy = try LocalDisk().createUnnamedFile(in: LocalScratchSpace.standardDirectory) } catch {
            self.failure = "\(error)"
        }
    }

    func receive(_ bytes: UnsafeRawBufferPointer) -> Bool {
        self.byteCount += Int64(bytes.count)
        guard let copy else { return self.byteCount <= 1 }
        unsafe weir_sha256_update(&self.hash, bytes.baseAddress, bytes.count)
        do { try unsafe copy.write(bytes, at: self.byteCount - Int64(bytes.count)) } catch { self.failure = "\(error)" }
        if self.byteCount > Self.bytesLimit { self.failure = "it is larger than \(Self.bytesLimit >> 30) GiB" }
        return self.failure == nil
    }

    func result(_ response: OutboundResponse, key: String) throws(ConnectorError) -> File {
        if let failure {
            throw .permanent("the server does not support ranges, and the file cannot be copied: \(failure)")
        }
        guard let copy else {
            guard let range = response.contentRange else {
                throw .brief("the server did not send the size of the file")
            }
            return File(version: response.version(of: key, byteCount: range.totalBytes))
        }
        // Generated content has no reliable tag, but all workers must read the same bytes.
        var (version, digest) = (response.version(of: key, byteCount: self.byteCount), [UInt8](repeating: 0, count: 32))
        unsafe weir_sha256_finish(self.hash, &digest)
        version.tag = WebStore.copyTagPrefix + digest.hexadecimal
        return File(version: version, copy: copy)
    }
}
