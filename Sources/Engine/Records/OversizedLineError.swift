/// The error for a line that a source has truncated because it exceeds the length limit, or that it has rejected.
struct OversizedLineError: Error, CustomStringConvertible {
    let description: String

    /// The number of delivered bytes that belong to the record.
    let recordBytes: Int

    /// Creates the error for the delivered bytes.
    ///
    /// A negative limit marks a message that its format cannot decode, and that many bytes at the end are the reason.
    init(limitBytes: Int, _ bytes: Bytes) {
        self.recordBytes = bytes.count + min(limitBytes, 0)
        self.description =
            limitBytes < 0
            ? bytes.slice(self.recordBytes, bytes.count).string
            : "the line is longer than \(limitBytes) bytes; check that the file is line-delimited"
    }
}

/// An error that makes the rest of a resource unreadable, regardless of the job's error policy.
struct FatalDecodingError: Error {
    let reason: String
}
