package import FluentSyntax

/// Decodes values from byte arrays that are not stored in an arena.
extension ValueCodec {
    /// Decodes a value that occupies the whole array.
    ///
    /// Text is copied, so the array need not outlive the value.
    package static func decode(_ bytes: [UInt8], in arena: inout Arena) throws(ValueDecodingError) -> Value {
        try unsafe bytes.withUnsafeBufferPointer { (buffer) throws(ValueDecodingError) in
            guard let start = buffer.baseAddress else { throw .truncated(offset: 0) }
            return try self.decode(unsafe Bytes(start: start, count: buffer.count), in: &arena, text: .copied)
        }
    }

    /// Decodes a value that was read from the store.
    package static func value(of bytes: [UInt8], in arena: inout Arena) throws(EvaluationError.Code) -> Value {
        do throws(ValueDecodingError) { return try ValueCodec.decode(bytes, in: &arena) } catch {
            guard error == .outOfMemory else {
                throw .host(
                    message: "cannot read from the store: the stored bytes are not a valid value; delete or overwrite "
                        + "the entry"
                )
            }
            throw .memoryLimit(bytes: Int64(arena.limitBytes))
        }
    }
}
