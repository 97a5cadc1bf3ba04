/// A tracker that extracts the new lines from successive reads of the tail of a growing text, such as a log.
struct FollowedText {
    private var known: [UInt8] = []

    /// Returns the part of `text` that was appended since the previous call.
    mutating func newText(in text: String) -> String {
        let bytes = Array(text.utf8)
        defer { self.known = bytes }
        // The new text starts with a suffix of the previous text, and that suffix starts at a line boundary.
        var start = 0
        while start < self.known.count {
            let rest = self.known[start...]
            if bytes.starts(with: rest) { return String(decoding: bytes[rest.count...], as: UTF8.self) }
            guard let end = rest.firstIndex(of: UInt8(ascii: "\n")) else { break }
            start = end + 1
        }
        return text
    }
}
