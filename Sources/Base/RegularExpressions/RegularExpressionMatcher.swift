internal import CPcre2

/// The per-thread state for matching: the offsets of the last match, the JIT stack and the limits.
///
/// Do not share it between threads.
@safe
package struct RegularExpressionMatcher: ~Copyable {
    package enum Outcome: Hashable, Sendable {
        case matched
        case unmatched
        /// The match exceeded the backtracking limit (``matchLimit``) or the memory limit.
        case tooMuchWork
    }

    /// The maximum number of backtracking steps per match.
    ///
    /// The interpreter and the JIT count steps differently, but both reach the limit within a second.
    package static let matchLimit: UInt32 = 1_000_000
    package static let heapLimitKibibytes: UInt32 = 64_000
    private static let jitStackBytesInitial = 32 << 10
    private static let jitStackBytesMaximum = 1 << 20
    /// The maximum number of capture groups whose ranges are reported.
    ///
    /// Further groups are matched but not reported.
    package static let reportedGroupLimit = 128

    private let match: OpaquePointer
    private let context: OpaquePointer
    private let stack: OpaquePointer?
    private var reportedCount = 0

    package init() {
        let match = unsafe pcre2_match_data_create_8(UInt32(Self.reportedGroupLimit + 1), nil)
        let context = unsafe pcre2_match_context_create_8(nil)
        guard let match = unsafe match, let context = unsafe context else {
            preconditionFailure("out of memory for a regular expression's match data")
        }
        _ = unsafe pcre2_set_match_limit_8(context, Self.matchLimit)
        _ = unsafe pcre2_set_heap_limit_8(context, Self.heapLimitKibibytes)
        let stack = unsafe pcre2_jit_stack_create_8(Self.jitStackBytesInitial, Self.jitStackBytesMaximum, nil)
        unsafe pcre2_jit_stack_assign_8(context, nil, UnsafeMutableRawPointer(stack))
        unsafe self.match = match
        unsafe self.context = context
        unsafe self.stack = stack
    }

    deinit {
        unsafe pcre2_match_data_free_8(self.match)
        unsafe pcre2_match_context_free_8(self.context)
        unsafe pcre2_jit_stack_free_8(self.stack)
    }

    /// Finds the first match that starts at or after `offset`.
    ///
    /// The preceding text still affects `^` and `\b`.
    package mutating func findNext(
        _ expression: RegularExpression,
        in text: UnsafeBufferPointer<UInt8>,
        from offset: Int
    ) -> Outcome {
        var status = unsafe self.run(expression, text, from: offset, options: 0)
        // The JIT's stack use grows with the subject, whereas the interpreter does not use that stack.
        if status == PCRE2_ERROR_JIT_STACKLIMIT {
            status = unsafe self.run(expression, text, from: offset, options: PCRE2_NO_JIT)
        }
        if status == PCRE2_ERROR_NOMATCH, expression.skipsFragments, unsafe !Self.isWellFormed(text) {
            // The interpreter restarts matching after each invalid UTF-8 byte.
            status = unsafe self.run(expression, text, from: offset, options: PCRE2_NO_JIT | PCRE2_ANCHORED)
        }
        if status >= 0 {
            self.reportedCount = status == 0 ? Self.reportedGroupLimit + 1 : Int(status)
            return .matched
        }
        self.reportedCount = 0
        return status == PCRE2_ERROR_NOMATCH ? .unmatched : .tooMuchWork
    }

    private func run(
        _ expression: RegularExpression,
        _ text: UnsafeBufferPointer<UInt8>,
        from offset: Int,
        options: UInt32
    ) -> CInt {
        unsafe expression.withCode { code in
            unsafe pcre2_match_8(code, text.baseAddress, text.count, offset, options, self.match, self.context)
        }
    }

    private static func isWellFormed(_ text: UnsafeBufferPointer<UInt8>) -> Bool {
        unsafe (try? UTF8Span(validating: Span(_unsafeElements: text))) != nil
    }

    /// Returns the byte range of a group in the last match, or nil if the group did not participate.
    ///
    /// Group 0 is the whole match.
    package func group(_ index: Int) -> Range<Int>? {
        guard index >= 0, index < self.reportedCount else { return nil }
        let offsets = unsafe pcre2_get_ovector_pointer_8(self.match)
        guard let offsets = unsafe offsets else { return nil }
        let start = unsafe offsets[2 * index]
        let end = unsafe offsets[2 * index + 1]
        // `\K` in a look-ahead can put the end before the start.
        guard start != Int(bitPattern: UInt.max), start <= end else { return nil }
        return start..<end
    }
}
