/// The error for a line that a source has truncated because it exceeds the length limit.
struct OversizedLineError: Error, CustomStringConvertible {
    let limitBytes: Int

    var description: String {
        "the line is longer than \(self.limitBytes) bytes; check that the file is line-delimited"
    }
}
