/// The trace and span identifiers that are propagated from one process to the next.
///
/// Source: W3C Trace Context, level 1 (the `traceparent` header).
package struct TraceContext: Hashable, Sendable {
    /// The identifier that all spans of a trace share: 16 bytes that are not all 0.
    package struct TraceID: Hashable, Sendable {
        package let high: UInt64
        package let low: UInt64

        /// Creates an identifier, or returns nil if both halves are 0, which means no trace.
        package init?(high: UInt64, low: UInt64) {
            guard high | low != 0 else { return nil }
            self.high = high
            self.low = low
        }

        /// Parses 32 hexadecimal digits.
        package init?(_ text: Substring) {
            guard text.utf8.count == 32, let high = UInt64(hexadecimal: text.prefix(16), digitCount: 16),
                let low = UInt64(hexadecimal: text.suffix(16), digitCount: 16)
            else { return nil }
            self.init(high: high, low: low)
        }

        package var text: String { self.high.hexadecimal(digitCount: 16) + self.low.hexadecimal(digitCount: 16) }
    }

    package let trace: TraceID

    /// The identifier of the span within its trace.
    ///
    /// It is never 0.
    package let span: UInt64

    /// Whether the originator of the trace wants it to be recorded.
    package let isSampled: Bool

    package init?(trace: TraceID, span: UInt64, isSampled: Bool = true) {
        guard span != 0 else { return nil }
        self.trace = trace
        self.span = span
        self.isSampled = isSampled
    }

    /// An upper bound on the length of any version of the header.
    private static let textBytesLimit = 256

    /// Parses a header such as `00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01`.
    ///
    /// Later versions may append more fields.
    package init?(traceparent text: String) {
        guard text.utf8.count <= Self.textBytesLimit else { return nil }
        let parts = text.split(separator: "-", omittingEmptySubsequences: false)
        guard parts.count >= 4, let version = UInt64(hexadecimal: parts[0], digitCount: 2), version != 0xFF,
            version > 0 || parts.count == 4, let trace = TraceID(parts[1]),
            let span = UInt64(hexadecimal: parts[2], digitCount: 16),
            let flags = UInt64(hexadecimal: parts[3], digitCount: 2)
        else { return nil }
        self.init(trace: trace, span: span, isSampled: flags & 1 == 1)
    }

    package var traceparent: String { "00-\(self.trace.text)-\(self.spanText)-\(self.isSampled ? "01" : "00")" }

    /// The span identifier as 16 hexadecimal digits.
    package var spanText: String { self.span.hexadecimal(digitCount: 16) }
}

extension UInt64 {
    /// Parses exactly `digitCount` digits, in lower case as the standard requires.
    fileprivate init?(hexadecimal text: Substring, digitCount: Int) {
        guard text.utf8.count == digitCount, text.utf8.allSatisfy({ "0123456789abcdef".utf8.contains($0) }) else {
            return nil
        }
        self.init(text, radix: 16)
    }

    /// Returns the number in hexadecimal, padded with zeros to at least `digitCount` digits.
    package func hexadecimal(digitCount: Int) -> String {
        let digits = String(self, radix: 16)
        return String(repeating: "0", count: Swift.max(0, digitCount - digits.utf8.count)) + digits
    }
}
