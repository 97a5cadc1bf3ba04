/// The borrowed bytes of a key, with their hash.
///
/// Equal bytes must have equal hashes in every run, because hashes are stored in checkpoints.
@safe package struct RowKey {
    package let bytes: UnsafeRawBufferPointer
    package let hash: UInt64

    @inlinable package init(_ bytes: UnsafeRawBufferPointer, hash: UInt64) {
        unsafe self.bytes = bytes
        self.hash = hash
    }
}
