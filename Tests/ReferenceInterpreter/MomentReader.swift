/// A parser for dates and times.
struct MomentReader {
    var rest: Substring
    var moment = Moment()
    var hasZone = false

    init(_ text: String) {
        self.rest = text[...]
    }

    mutating func take(_ text: String) -> Bool {
        guard self.rest.hasPrefix(text) else { return false }
        self.rest.removeFirst(text.count)
        return true
    }

    mutating func skipSpaces() -> Bool {
        self.rest = self.rest.drop { $0 == " " }
        return true
    }

    mutating func digits(_ count: Int) -> Int? {
        let digits = self.rest.prefix(count)
        guard digits.count == count, digits.allSatisfy({ ("0"..."9").contains($0) }), let value = Int(digits) else {
            return nil
        }
        self.rest.removeFirst(count)
        return value
    }

    /// Consumes a separator and the fractional digits after it, if they come next.
    mutating func decimals(after separator: Character) {
        let digits = self.rest.dropFirst().prefix { ("0"..."9").contains($0) }
        guard self.rest.first == separator, !digits.isEmpty else { return }
        self.moment.millisecond = Int((digits + "00").prefix(3)) ?? 0
        self.rest.removeFirst(1 + digits.count)
    }

    /// Consumes one of the names, ignoring case, and returns its index.
    mutating func place(in names: [String]) -> Int? {
        let place = names.firstIndex { self.rest.prefix($0.count).lowercased() == $0.lowercased() }
        if let place { self.rest.removeFirst(names[place].count) }
        return place
    }

    /// Consumes a zone offset: `Z`, `+hh`, `+hhmm` or `+hh:mm`.
    mutating func zoneOffset() -> Bool {
        if self.take("Z") {
            self.hasZone = true
            return true
        }
        guard let sign = self.rest.first, sign == "+" || sign == "-" else { return false }
        self.rest.removeFirst()
        guard let hours = self.digits(2), hours < 24 else { return false }
        var minutes = 0
        if self.take(":") || self.rest.first.map({ ("0"..."9").contains($0) }) == true {
            guard let number = self.digits(2), number < 60 else { return false }
            minutes = number
        }
        self.moment.zoneMinutes = (hours * 60 + minutes) * (sign == "-" ? -1 : 1)
        self.hasZone = true
        return true
    }

    private static let zones = [
        "utc": 0, "gmt": 0, "ut": 0, "z": 0, "wet": 0, "west": 1, "cet": 1, "cest": 2, "eet": 2, "eest": 3, "jst": 9,
        "est": -5, "edt": -4, "cdt": -5, "mst": -7, "mdt": -6, "pst": -8, "pdt": -7,
    ]

    mutating func zoneName() -> Bool {
        let word = self.rest.prefix { $0.isASCII && $0.isLetter }
        guard let hours = Self.zones[word.lowercased()] else { return false }
        self.rest.removeFirst(word.count)
        self.moment.zoneMinutes = hours * 60
        self.hasZone = true
        return true
    }
}

extension MomentReader {
    /// Parses the unambiguous date formats by converting each to a pattern.
    ///
    /// Rare variants (week dates, comments after a zone) are compared with Python's results in the engine's tests.
    static func milliseconds(of text: String, in zone: ReferenceZone) -> Int64? {
        let isSpace = { (character: Character) in character.isASCII && character.isWhitespace }
        let text = String(text.drop(while: isSpace).reversed().drop(while: isSpace).reversed())
        guard text.utf8.allSatisfy({ $0 < 0x80 }) else { return nil }
        if let typed = Self.spelledOut(text) { return Self.milliseconds(of: typed, in: zone) }
        let number =
            /([0-9]{4})([-\/]?)([0-9]{2})\2([0-9]{2})(?:(?:[Tt]| +)([0-9]{2})(?:(:?)([0-9]{2})(?:\6([0-9]{2})(?:[.,]([0-9]+))?)?)?(.*))?/
        if let match = text.wholeMatch(of: number)?.output {
            let fraction = ((match.9 ?? "") + "000").prefix(3)
            let full =
                "\(match.1)-\(match.3)-\(match.4)T\(match.5 ?? "00"):\(match.7 ?? "00"):\(match.8 ?? "00").\(fraction)"
            return Self.milliseconds(full, "yyyy-MM-dd'T'HH:mm:ss.SSS", zoneText: String(match.10 ?? ""), in: zone)
        }
        let patterns = [
            "dd/MMM/yyyy:HH:mm:ss", "EEE, dd MMM yyyy HH:mm:ss", "d MMM yyyy HH:mm:ss", "EEE MMM d HH:mm:ss yyyy",
        ]
        for pattern in patterns {
            for length in (20...31).reversed() where length <= text.count {
                let (time, rest) = (String(text.prefix(length)), String(text.dropFirst(length)))
                if let found = Self.milliseconds(time, pattern, zoneText: rest, in: zone) { return found }
            }
        }
        return nil
    }

    /// Pads a hand-typed date to two digits per field.
    ///
    /// Returns nil if the text is already padded or is not such a date.
    private static func spelledOut(_ text: String) -> String? {
        let typed =
            /([0-9]{4})([-\/:])([0-9]{1,2})\2([0-9]{1,2})(?:([ T]) *([0-9]{1,2}):([0-9]{2})(.*?)(?: *([AaPp][Mm])( .*)?)?)?/
        guard let match = text.wholeMatch(of: typed)?.output else { return nil }
        let padded = { (digits: Substring) in digits.count == 1 ? "0" + digits : String(digits) }
        let date = "\(match.1)-\(padded(match.3))-\(padded(match.4))"
        guard let hours = match.6, let minutes = match.7 else { return match.2 == ":" || date == text ? nil : date }
        var hour = Int(hours) ?? 0
        if let half = match.9 {
            guard (1...12).contains(hour) else { return nil }
            hour = hour % 12 + (half.lowercased() == "pm" ? 12 : 0)
        }
        let time = "\(padded(Substring(String(hour)))):\(minutes)\(match.8 ?? "")\(match.10 ?? "")"
        let full = "\(date) \(time)"
        return full == text || "\(date)T\(time)" == text ? nil : full
    }

    private static func milliseconds(
        _ text: String,
        _ pattern: String,
        zoneText: String,
        in zone: ReferenceZone
    ) -> Int64? {
        var reader = MomentReader(String(zoneText.drop { $0 == " " }))
        let hasZone = !reader.rest.isEmpty
        if hasZone { guard reader.zoneOffset() || reader.zoneName(), reader.rest.isEmpty else { return nil } }
        let local = TimePattern(pattern)?.milliseconds(of: text, in: hasZone ? .utc : zone)
        return local.map { $0 - Int64(reader.moment.zoneMinutes) * 60_000 }
    }
}
