internal import FluentSyntax

/// A window that is aligned to the wall clock of a time zone.
package struct ClockWindow: Hashable, Sendable {
    package enum Length: Hashable, Sendable {
        /// A length in wall-clock milliseconds.
        ///
        /// 24 hours means one calendar day, whatever its actual length.
        case span(Int64)
        case months(Int64)
    }

    package let length: Length

    /// The wall-clock offset of the start of each window, in milliseconds.
    package let offset: Int64

    /// The window size as a multiple of `length`.
    ///
    /// A new window starts every `length`.
    package let count: Int64

    /// The name of the time zone, such as `Europe/Berlin`.
    ///
    /// The stream compiler resolves its rules.
    package let zone: String

    package init(length: Length, offset: Int64, zone: String, count: Int64 = 1) {
        self.length = length
        self.offset = offset
        self.count = count
        self.zone = zone
    }
}

extension ClockWindow {
    /// The length as text, such as `1 d`, `3 months` or `7 d, one every 1 d`.
    var lengthText: String {
        switch self.length {
        case .span(let size):
            self.count == 1
                ? TimeSpan.text(of: size)
                : "\(TimeSpan.text(of: size * self.count)), one every \(TimeSpan.text(of: size))"
        case .months(let count): "\(count) month\(count == 1 ? "" : "s")"
        }
    }
}

extension WindowSpecification {
    /// The timestamp of Monday, 5 January 1970, which is the origin for windows measured in weeks.
    private static let firstMonday: Int64 = 4 * 86_400_000

    /// Creates the specification of a `sliding-window` with a time zone, or returns nil if the call has no time zone.
    init?(slidingByClock call: ConnectorCall) {
        let spans = call.arguments.compactMap { TimeSpan.milliseconds(of: $0) }
        guard let zone = call.option("zone")?.optionText, spans.count == 2 else { return nil }
        let offset = TimeSpan.isInWeeks(call.arguments[1]) ? Self.firstMonday % spans[1] : 0
        self = .clock(ClockWindow(length: .span(spans[1]), offset: offset, zone: zone, count: spans[0] / spans[1]))
    }

    /// Creates the specification of a `tumbling-window` whose arguments have been validated.
    init?(tumbling call: ConnectorCall) {
        guard let value = call.arguments.first else { return nil }
        let offset = call.option("offset").flatMap { TimeSpan.offsetMilliseconds(of: $0) } ?? 0
        let zone = call.option("zone")?.optionText
        if let months = TimeSpan.months(of: value) {
            self = .clock(ClockWindow(length: .months(months), offset: offset, zone: zone ?? "UTC"))
            return
        }
        guard let size = TimeSpan.milliseconds(of: value) else { return nil }
        let moved = size + offset + (TimeSpan.isInWeeks(value) ? Self.firstMonday : 0)
        self =
            if let zone { .clock(ClockWindow(length: .span(size), offset: moved % size, zone: zone)) } else {
                .tumbling(size: size, offset: moved % size)
            }
    }
}
