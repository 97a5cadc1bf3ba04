internal import Units

/// Parsing and formatting of byte sizes such as `512MiB`, `1.5 GiB`, `512m` and `67108864`.
package enum MemorySize {
    /// The minimum memory budget of a job.
    package static let jobMinimumBytes: Int64 = 16 << 20

    package static let advice =
        "write a number and a unit, as in \"512 MiB\", \"1.5 GiB\" or \"500 MB\": K, M, G, T and KiB to TiB are powers "
        + "of 1024, and KB to TB are powers of 1000"

    /// The units in which sizes are shown.
    private static let units: [(suffix: String, bytes: Int64)] = [
        ("TiB", 1 << 40), ("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10), ("B", 1),
    ]

    /// Returns the size of a unit in bytes.
    ///
    /// As in the GNU tools, a single letter is a power of 1024, and `MB` is a power of 1000.
    private static func unitBytes(_ name: String) -> Int64? {
        switch name {
        case "", "b", "byte", "bytes": 1
        case "k", "ki", "kib": 1 << 10
        case "m", "mi", "mib": 1 << 20
        case "g", "gi", "gib": 1 << 30
        case "t", "ti", "tib": 1 << 40
        case "kb": 1000
        case "mb": 1_000_000
        case "gb": 1_000_000_000
        case "tb": 1_000_000_000_000
        default: nil
        }
    }

    /// Parses a size, or returns nil if `text` is not a size or exceeds 64 bits.
    package static func bytes(of text: String) -> Int64? {
        var rest = Substring(text)
        guard let amount = MeasuredAmount(from: &rest), rest.isEmpty, let unit = Self.unitBytes(amount.unit),
            let bytes = amount.converted(unit)
        else { return nil }
        return bytes.isExact || unit > 1 ? bytes.amount : nil
    }

    /// Formats a size in the shortest exact form, such as `512 MiB` or `100 B`.
    package static func text(of bytes: Int64) -> String {
        for unit in Self.units where bytes >= unit.bytes && bytes % unit.bytes == 0 {
            return "\(bytes / unit.bytes) \(unit.suffix)"
        }
        return "\(bytes) B"
    }

    /// Formats a size with three significant digits, such as `512 MiB`, `6.83 MiB` or `12 B`.
    package static func roundedText(of bytes: Int64) -> String {
        guard let unit = Self.units.first(where: { bytes >= $0.bytes }), unit.bytes > 1 else { return "\(bytes) B" }
        let (whole, rest) = bytes.quotientAndRemainder(dividingBy: unit.bytes)
        let places: Int64 = whole < 10 ? 100 : whole < 100 ? 10 : 1
        let fraction = (rest * places + unit.bytes / 2) / unit.bytes
        let scaled = whole * places + fraction
        var digits = String(scaled % places + places).dropFirst()
        while digits.last == "0" { digits = digits.dropLast() }
        return "\(scaled / places)\(digits.isEmpty ? "" : ".")\(digits) \(unit.suffix)"
    }
}
