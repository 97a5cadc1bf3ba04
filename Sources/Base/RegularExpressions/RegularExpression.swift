internal import CPcre2

/// An immutable compiled pattern that any number of threads can share, each with its own ``RegularExpressionMatcher``.
///
/// Patterns use PCRE2 syntax in UTF mode. The subject need not be valid UTF-8, but a match never contains an ill-formed
/// byte. `\s`, `\d` and `\w` match only ASCII.
@safe
package final class RegularExpression: Sendable {
    /// The number of capture groups, excluding the whole match.
    package let groupCount: Int

    /// Whether PCRE2 tries matches only at the start of the subject or of a line, as it does for `.*`.
    ///
    /// It then misses matches that start after an invalid UTF-8 byte.
    let skipsFragments: Bool

    // SAFETY: PCRE2 never writes to compiled code after compiling it, and only `deinit` frees it.
    private nonisolated(unsafe) let code: OpaquePointer

    /// Compiles a pattern.
    ///
    /// - Throws: An error with the problem in the pattern and its byte offset.
    package init(pattern: [UInt8]) throws(RegularExpressionError) {
        let accepted = unsafe try Self.compiled(pattern)
        var compiled = unsafe accepted
        if let other = NegatedEscapes.rewritten(pattern), let better = unsafe try? Self.compiled(other) {
            unsafe pcre2_code_free_8(accepted)
            unsafe compiled = better
        }
        // If the JIT does not support this machine, the slower interpreter is used.
        _ = unsafe pcre2_jit_compile_8(compiled, PCRE2_JIT_COMPLETE)
        var groups: UInt32 = 0
        _ = unsafe pcre2_pattern_info_8(compiled, UInt32(PCRE2_INFO_CAPTURECOUNT), &groups)
        var (options, firstCodeType): (UInt32, UInt32) = (0, 0)
        _ = unsafe pcre2_pattern_info_8(compiled, UInt32(PCRE2_INFO_ALLOPTIONS), &options)
        _ = unsafe pcre2_pattern_info_8(compiled, UInt32(PCRE2_INFO_FIRSTCODETYPE), &firstCodeType)
        self.skipsFragments = options & PCRE2_ANCHORED != 0 || firstCodeType == Self.lineStart
        unsafe self.code = compiled
        self.groupCount = Int(groups)
    }

    deinit {
        unsafe pcre2_code_free_8(self.code)
    }

    /// The value of `PCRE2_INFO_FIRSTCODETYPE` for a pattern that starts with `.*`.
    private static let lineStart: UInt32 = 2

    func withCode<Result: ~Copyable>(_ body: (OpaquePointer) -> Result) -> Result {
        unsafe body(self.code)
    }

    private static func compiled(_ pattern: [UInt8]) throws(RegularExpressionError) -> OpaquePointer {
        var code: CInt = 0
        var offset = 0
        let options = PCRE2_UTF | PCRE2_MATCH_INVALID_UTF
        let compiled = unsafe pattern.withUnsafeBufferPointer { bytes in
            unsafe pcre2_compile_8(bytes.baseAddress, bytes.count, options, &code, &offset, nil)
        }
        guard let compiled = unsafe compiled else {
            throw RegularExpressionError(message: Self.message(code), offset: offset)
        }
        return unsafe compiled
    }

    private static func message(_ code: CInt) -> String {
        let capacity = 256
        return unsafe String(unsafeUninitializedCapacity: capacity) { buffer in
            let length = unsafe pcre2_get_error_message_8(code, buffer.baseAddress, buffer.count)
            return length > 0 ? Int(length) : 0
        }
    }
}

/// An error in a regular expression pattern.
package struct RegularExpressionError: Error, Hashable, Sendable {
    /// The error message from PCRE2.
    package let message: String
    /// The byte offset in the pattern at which compilation stopped.
    package let offset: Int

    package init(message: String, offset: Int) {
        self.message = message
        self.offset = offset
    }
}
