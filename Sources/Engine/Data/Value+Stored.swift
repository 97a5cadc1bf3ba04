package import FluentSyntax

/// The encoding of values for transmission or storage.
extension Value {
    /// Encodes the value.
    ///
    /// `noun` describes the value in error messages, for example `a message`.
    ///
    /// Throws if the value contains something that cannot be stored, or is too large.
    package func encoded(
        for builtin: Builtin,
        _ noun: String,
        at range: SourceRange
    ) throws(EvaluationError) -> [UInt8] {
        var buffer = ByteBuffer(capacity: 64)
        do {
            try ValueCodec.encode(self, into: &buffer)
        } catch {
            let code = error.code(operation: builtin.name, expected: "a value that can be stored")
            throw EvaluationError(code, at: range)
        }
        return try Self.checked(buffer, DataLimits.valueBytes, for: builtin, noun, at: range)
    }

    /// Encodes an actor message or state.
    ///
    /// The value may contain named functions, because it is only decoded by the same program.
    ///
    /// Throws if the value contains something that cannot be stored, or is too large.
    func encodedForActors(by builtin: Builtin, _ noun: String, at range: SourceRange) throws(EvaluationError) -> [UInt8]
    {
        var buffer = ByteBuffer(capacity: 64)
        do {
            try ValueCodec.encodeNamingFunctions(self, into: &buffer)
        } catch .notStorable(.function) {
            let reason =
                "\(noun) contains an anonymous function: name it with define at the top level, and send the variables "
                + "that it captures as values"
            throw EvaluationError(.invalidArgument(operation: builtin.name, reason: reason), at: range)
        } catch {
            throw EvaluationError(
                error.code(operation: builtin.name, expected: "a value that can be stored"),
                at: range
            )
        }
        return try Self.checked(buffer, DataLimits.valueBytes, for: builtin, noun, at: range)
    }

    /// Returns the canonical key encoding, which is identical for equal values.
    ///
    /// Throws if the value contains something that cannot be a key, or is too large.
    func encodedKey(for builtin: Builtin, at range: SourceRange) throws(EvaluationError) -> [UInt8] {
        var buffer = ByteBuffer(capacity: 32)
        do {
            try ValueCodec.encodeKey(self, into: &buffer)
        } catch {
            throw EvaluationError(error.code(operation: builtin.name, expected: "a key"), at: range)
        }
        return try Self.checked(buffer, DataLimits.keyBytes, for: builtin, "the key", at: range)
    }

    private static func checked(
        _ buffer: borrowing ByteBuffer,
        _ limitBytes: Int,
        for builtin: Builtin,
        _ noun: String,
        at range: SourceRange
    ) throws(EvaluationError) -> [UInt8] {
        guard buffer.count <= limitBytes else {
            let reason = "\(noun) is \(buffer.count) bytes, but the limit is \(limitBytes): split it into smaller parts"
            throw EvaluationError(.invalidArgument(operation: builtin.name, reason: reason), at: range)
        }
        return buffer.bytes.array
    }
}

extension ValueCodec {
    package static let encodingOfTrue = [Mark.true]

    /// Returns the encoding of the given string.
    ///
    /// Strings have the same encoding whether they are used as values or as keys.
    package static func encoding(ofText text: String) -> [UInt8] { [Mark.string] + Array(text.utf8) }
}

extension Value {
    /// Creates a value from a static string.
    init(_ tag: Tag, lasting text: StaticString) {
        unsafe self.init(tag, text: UnsafeRawPointer(text.utf8Start), count: text.utf8CodeUnitCount)
    }
}
