internal import JobsCore
internal import FoundationEssentials

/// The text encoding of a batch status, which nodes send along with stream statuses.
///
/// Older versions skip it.
extension BatchStatus {
    private static let head = "weir-batch-status 1\n"

    var text: String {
        // Encoding strings and numbers cannot fail.
        Self.head + String(decoding: (try? JSONEncoder().encode(self)) ?? Data(), as: UTF8.self)
    }

    /// Parses a batch status, or returns nil if the text is not a batch status.
    init?(parsing text: String) {
        guard text.hasPrefix(Self.head),
            let status = try? JSONDecoder().decode(Self.self, from: Data(text.utf8.dropFirst(Self.head.utf8.count)))
        else { return nil }
        self = status
    }
}
