/// Human-readable formatting of quantities, with three significant digits and a unit.
package enum Quantity {
    /// Formats a count, such as `999`, `1.25 k`, `120 k` or `7.1 M`.
    package static func count(_ value: Int64) -> String {
        self.scaled(Double(value), units: ["", "k", "M", "G", "T"])
    }

    /// Formats a size, such as `12 B`, `1.5 kB` or `412 MB`.
    package static func bytes(_ value: Int64) -> String {
        self.scaled(Double(value), units: ["B", "kB", "MB", "GB", "TB", "PB"])
    }

    /// Formats a data rate, such as `412 MB/s`.
    package static func rate(bytesPerSecond: Double) -> String {
        self.scaled(bytesPerSecond, units: ["B", "kB", "MB", "GB", "TB", "PB"]) + "/s"
    }

    /// Formats a size in the binary units used for memory limits, such as `31.4 MiB`.
    package static func memory(_ bytes: Int64) -> String {
        self.scaled(Double(bytes), units: ["B", "KiB", "MiB", "GiB", "TiB"], step: 1_024)
    }

    /// Formats a number in full with thousands separators, such as `1,234,567`.
    package static func exact(_ value: Int64) -> String {
        let digits = String(value.magnitude)
        var text = ""
        for (index, digit) in digits.enumerated() {
            if index > 0, (digits.count - index) % 3 == 0 { text.append(",") }
            text.append(digit)
        }
        return value < 0 ? "-\(text)" : text
    }

    /// Formats a duration, such as `0.4 ms`, `12.5 s`, `3 min 20 s` or `2 h 5 min`.
    package static func duration(_ duration: Duration) -> String {
        let seconds = max(0, duration / .seconds(1))
        if seconds < 0.9995 { return "\(self.digits(seconds * 1_000)) ms" }
        if seconds < 59.95 { return "\(self.digits(seconds)) s" }
        let whole = Int64(seconds.rounded())
        if whole < 3_600 { return "\(whole / 60) min \(whole % 60) s" }
        return "\(whole / 3_600) h \(whole % 3_600 / 60) min"
    }

    /// Formats an estimated duration, rounded up to whole seconds.
    package static func estimate(_ duration: Duration) -> String {
        let seconds = max(1, (duration / .seconds(1)).rounded(.up))
        return seconds < 60 ? "\(Int64(seconds)) s" : self.duration(.seconds(seconds))
    }

    private static func scaled(_ value: Double, units: [String], step: Double = 1_000) -> String {
        var value = value
        var index = 0
        // Values of 999.5 or more would round up to four digits.
        while value >= step - 0.5, index + 1 < units.count {
            value /= step
            index += 1
        }
        let number = index == 0 ? String(Int64(value.rounded())) : self.digits(value)
        return units[index].isEmpty ? number : "\(number) \(units[index])"
    }

    /// Formats a number with three significant digits and no trailing zeros in the fraction.
    ///
    /// Only numbers above 999 have more digits.
    private static func digits(_ value: Double) -> String {
        let places = value < 9.995 ? 2 : value < 99.95 ? 1 : 0
        let scale = places == 2 ? 100.0 : places == 1 ? 10.0 : 1.0
        let rounded = Int64((value * scale).rounded())
        guard places > 0 else { return String(rounded) }
        var fraction = String(rounded % Int64(scale))
        fraction = String(repeating: "0", count: places - fraction.count) + fraction
        while fraction.last == "0" { fraction.removeLast() }
        let whole = rounded / Int64(scale)
        return fraction.isEmpty ? String(whole) : "\(whole).\(fraction)"
    }
}
