internal import Calendars

/// A complete HTTP response.
package struct OutboundResponse: Hashable, Sendable {
    /// The server that responded, after all redirects.
    package let origin: Origin
    package let status: Int
    package let headers: [OutboundHeader]
    package var body: [UInt8] = []

    /// A copy of ``OutboundRequest/decodesResponse``, so that a caller need not keep its request.
    package let decodesBody: Bool

    private static let months = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"]

    package init(to request: OutboundRequest, status: Int, headers: [OutboundHeader]) {
        self.origin = request.url.origin
        self.status = status
        self.headers = headers
        self.decodesBody = request.decodesResponse
    }

    package var isSuccess: Bool { (200..<300).contains(self.status) }

    /// Returns the delay specified by `Retry-After`, or nil if the header is missing or malformed.
    ///
    /// A date is interpreted relative to the response's `Date` header, if present, because the client and server clocks
    /// may differ.
    package func retryAfterMilliseconds(millisecondsSince1970 now: Int64) -> Int64? {
        guard let text = self.headers[name: "retry-after"] else { return nil }
        if let seconds = UInt32(digits: text.utf8) { return Int64(seconds) * 1_000 }
        let serverNow = self.headers[name: "date"].flatMap { Self.time(of: $0) } ?? now
        return Self.time(of: text).map { max($0 - serverNow, 0) }
    }

    /// Parses an HTTP date, such as `Sun, 06 Nov 1994 08:49:37 GMT`, into milliseconds since 1970.
    package static func time(of text: String) -> Int64? {
        let words = text.split { $0 == " " || $0 == ":" }
        guard words.count == 8, words[7] == "GMT", let month = self.months.firstIndex(of: String(words[2])) else {
            return nil
        }
        let numbers = [1, 3, 4, 5, 6].compactMap { UInt16(digits: words[$0].utf8) }.map { Int($0) }
        guard numbers.count == 5 else { return nil }
        let day = Int(CivilDate(year: Int64(numbers[1]), month: Int64(month + 1), day: Int64(numbers[0])).days)
        let hour: Int = day * 24 + numbers[2]
        let minute: Int = hour * 60 + numbers[3]
        return Int64(minute * 60 + numbers[4]) * 1_000
    }
}
