/// A temporary file to which a ``RowStateStore`` spills.
///
/// It need not be durable, and should disappear when it is released. One thread writes, and another may read other
/// parts at the same time. The store never reads bytes that it has not written.
package protocol ScratchFile: AnyObject, Sendable {
    /// Fills all of `bytes` from the file, or throws.
    func read(into bytes: UnsafeMutableRawBufferPointer, at offset: Int64) throws

    /// Writes all of `bytes`, extending the file if necessary, or throws.
    func write(_ bytes: UnsafeRawBufferPointer, at offset: Int64) throws
}
