/// The header of a message that replaces an earlier result for the same key and window.
///
/// Its value is the pane.
package enum CorrectionHeader {
    package static let name: String = "weir-pane"
    package static let nameBytes: [UInt8] = Array(Self.name.utf8)

    /// The option of a source whose job handles corrections.
    package static let option: String = "corrections"

    /// Marks the last record of a block, unless the pane is 0.
    package static func add(_ pane: Int64, to block: OutputBlock) {
        guard pane > 0 else { return }
        var header: [UInt8] = []
        unsafe Self.nameBytes.withUnsafeBytes { name in
            unsafe Array(String(pane).utf8).withUnsafeBytes {
                unsafe MessageHeaders.append(name: name, value: $0, to: &header)
            }
        }
        unsafe header.withUnsafeBytes { unsafe block.appendHeaders($0) }
    }

    /// Returns the error of a job that would process a correction as an additional record.
    package static func refusal(at place: String) -> ConnectorError {
        let message: String =
            "the message at \(place) corrects an earlier result for its key and window, and this job would count "
            + "both; if the job replaces the earlier result or reads the header \(Self.name), add :\(Self.option) true to "
            + "the source, or declare a PRIMARY KEY in SQL; otherwise set a :watermark in the job that writes the topic"
        return ConnectorError(.user, retry: .never, message)
    }
}
