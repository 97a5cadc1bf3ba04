/// Conversions between job IDs and the names that users see, such as `job-12`.
package enum JobName {
    private static let prefix = "job-"

    package static func text(of number: UInt64) -> String { "\(self.prefix)\(number)" }

    /// Returns the ID of a job that a cluster job's program has submitted, such as `job-12.1` for its first one.
    package static func text(of number: UInt64, part: Int) -> String { "\(self.text(of: number)).\(part)" }

    /// Returns the cluster job to which an ID such as `job-12.1` belongs.
    package static func owner(ofPart text: String) -> UInt64? {
        let parts = text.split(separator: ".", omittingEmptySubsequences: false)
        return parts.count == 2 && UInt(parts[1]) != nil ? self.number(of: String(parts[0])) : nil
    }

    package static func number(of text: String) -> UInt64? {
        text.hasPrefix(self.prefix) ? UInt64(text.dropFirst(self.prefix.count)) : nil
    }
}
