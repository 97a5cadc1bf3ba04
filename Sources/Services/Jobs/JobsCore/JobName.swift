/// Conversions between job IDs and the names that users see, such as `job-12`.
package enum JobName {
    private static let prefix = "job-"

    package static func text(of number: UInt64) -> String { "\(self.prefix)\(number)" }

    package static func number(of text: String) -> UInt64? {
        text.hasPrefix(self.prefix) ? UInt64(text.dropFirst(self.prefix.count)) : nil
    }
}
