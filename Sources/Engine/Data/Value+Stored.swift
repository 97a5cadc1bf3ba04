package import FluentSyntax

/// Values for their way, or for the disk.
extension Value {
    /// The value as it is; `noun` is what it is: `a message`.
    ///
    /// - Throws: It holds what can't be stored, or is too large.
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

    /// A message or a state that stays in its program: it may hold functions that have names.
    ///
    /// - Throws: It holds what can't be stored, or is too large.
    func encodedForActors(by builtin: Builtin, _ noun: String, at range: SourceRange) throws(EvaluationError) -> [UInt8]
    {
        var buffer = ByteBuffer(capacity: 64)
        do {
            try ValueCodec.encodeNamingFunctions(self, into: &buffer)
        } catch .notStorable(.function) {
            let reason =
                "\(noun) holds a function without a name: give it one with define at the top level, and send what it captures as values"
            throw EvaluationError(.invalidArgument(operation: builtin.name, reason: reason), at: range)
        } catch {
            throw EvaluationError(
                error.code(operation: builtin.name, expected: "a value that can be stored"),
                at: range
            )
        }
        return try Self.checked(buffer, DataLimits.valueBytes, for: builtin, noun, at: range)
    }

    /// Its canonical form: the same for equal values.
    ///
    /// - Throws: It holds what can't be a key, or is too large.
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
            let reason = "\(noun) would take \(buffer.count) bytes, and may take \(limitBytes): divide it"
            throw EvaluationError(.invalidArgument(operation: builtin.name, reason: reason), at: range)
        }
        return buffer.bytes.array
    }
}

extension ValueCodec {
    package static let encodingOfTrue = [Mark.true]

    /// Of a text, as a value and as a key.
    package static func encoding(ofText text: String) -> [UInt8] { [Mark.string] + Array(text.utf8) }
}

extension Value {
    /// Text of the build itself.
    init(_ tag: Tag, lasting text: StaticString) {
        unsafe self.init(tag, text: UnsafeRawPointer(text.utf8Start), count: text.utf8CodeUnitCount)
    }
}
