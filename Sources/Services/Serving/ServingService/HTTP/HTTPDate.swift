package import FoundationEssentials

extension Date {
    private static let days = ["Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"]
    private static let months = [
        "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec",
    ]

    /// The date in the format of HTTP headers (RFC 9110 §5.6.7).
    package var httpText: String {
        // 1 January 1970 was a Thursday.
        let weekday = (Int((self.timeIntervalSince1970 / 86_400).rounded(.down)) + 4) % 7
        // 2026-12-23T05:02:55Z
        let parts = self.formatted(.iso8601).split { "-T:Z".contains($0) }
        let month = Int(parts[1]).map { Self.months[$0 - 1] } ?? ""
        return "\(Self.days[weekday]), \(parts[2]) \(month) \(parts[0]) \(parts[3]):\(parts[4]):\(parts[5]) GMT"
    }
}
