/// Slices of one buffer, borrowed for the duration of a call.
///
/// It is safe to read 16 bytes from the start of each slice.
@safe
struct TextSlices {
    let base: UnsafePointer<UInt8>
    let starts: UnsafeMutablePointer<UInt32>
    let lengths: UnsafeMutablePointer<UInt32>
    let count: Int

    /// The same strings as hash table keys, if they were built as keys.
    ///
    /// In that case, all of them are short enough to be stored inline.
    var keys: UnsafePointer<KeyWords>? = nil
}

/// A batch of slices of one buffer, stored as start offsets and lengths.
///
/// The slices remain valid for another buffer with the same layout, such as the copy that `lower` creates.
@safe
package struct TextColumn: ~Copyable {
    /// The maximum number of rows.
    package let capacity: Int
    package var count = 0
    package let starts: UnsafeMutablePointer<UInt32>
    package let lengths: UnsafeMutablePointer<UInt32>

    package init(capacity: Int) {
        self.capacity = capacity
        unsafe self.starts = .allocate(capacity: capacity)
        unsafe self.lengths = .allocate(capacity: capacity)
        unsafe self.starts.initialize(repeating: 0, count: capacity)
        unsafe self.lengths.initialize(repeating: 0, count: capacity)
    }

    deinit {
        unsafe self.starts.deallocate()
        unsafe self.lengths.deallocate()
    }
}
