import Foundation

/// A pattern for `parse-time` and `format-time`.
///
/// Letters denote fields, and other characters are literal.
struct TimePattern {
    private var fields: [(letter: Character, count: Int)] = []
    private static let literal: Character = "'"
    private var literals: [Character] = []

    /// Parses a pattern.
    ///
    /// Returns nil for unknown letters, which the checker rejects earlier if it can.
    init?(_ pattern: String) {
        var rest = pattern[...]
        while let character = rest.first {
            let run = rest.prefix { $0 == character }
            if character == "'" {
                let quoted = rest.dropFirst().prefix { $0 != "'" }
                guard rest.count > quoted.count + 1 else { return nil }
                // Two consecutive quotes denote one quote.
                for quoted in quoted.isEmpty ? "'" : quoted { self.add(quoted) }
                rest = rest.dropFirst(quoted.count + 2)
                continue
            }
            rest = rest.dropFirst(run.count)
            if character.isASCII, character.isLetter {
                guard Self.counts[character]?.contains(run.count) == true else { return nil }
                self.fields.append((character, run.count))
            } else {
                for character in run { self.add(character) }
            }
        }
    }

    private static let counts: [Character: [Int]] = [
        "y": [1, 2, 4], "u": [1, 2, 4], "M": [1, 2, 3, 4], "d": [1, 2], "H": [1, 2], "h": [1, 2], "m": [1, 2],
        "s": [1, 2], "a": [1], "S": Array(1...9), "E": [1, 2, 3, 4], "Z": [1, 2, 3], "X": [1, 2, 3], "x": [1, 2, 3],
        "z": [1, 2, 3], "V": [2],
    ]

    private mutating func add(_ character: Character) {
        self.fields.append((Self.literal, self.literals.count))
        self.literals.append(character)
    }

    // MARK: Writing

    /// Formats a time.
    ///
    /// Returns nil outside the years 0 to 9999.
    func text(of milliseconds: Int64, microsecond: Int = 0, in zone: ReferenceZone) -> String? {
        guard milliseconds.magnitude < 1 << 50 else { return nil }
        let offset = zone.offset(at: milliseconds)
        guard var moment = Moment(milliseconds: milliseconds + Int64(offset) * 1_000) else { return nil }
        moment.microsecond = microsecond
        return self.fields.map { self.written($0.letter, $0.count, moment, offset, zone) }.joined()
    }

    private func written(
        _ letter: Character,
        _ count: Int,
        _ moment: Moment,
        _ offset: Int,
        _ zone: ReferenceZone
    ) -> String {
        switch letter {
        case "y", "u": count == 2 ? Self.padded(moment.year % 100, 2) : Self.padded(moment.year, 4)
        case "M": count > 2 ? Self.name(Moment.monthNames[moment.month - 1], count) : Self.padded(moment.month, count)
        case "d": Self.padded(moment.day, count)
        case "H": Self.padded(moment.hour, count)
        case "h": Self.padded(moment.hour % 12 == 0 ? 12 : moment.hour % 12, count)
        case "m": Self.padded(moment.minute, count)
        case "s": Self.padded(moment.second, count)
        case "a": moment.hour < 12 ? "AM" : "PM"
        case "S": String((Self.padded(moment.millisecond * 1_000 + moment.microsecond, 6) + "000").prefix(count))
        case "E": Self.name(moment.weekdayName, count)
        case "Z": Self.offset(offset, hasMinutes: true, colon: "")
        case "X" where offset == 0: "Z"
        case "X", "x": Self.offset(offset, hasMinutes: count > 1, colon: count == 3 ? ":" : "")
        case "z": zone.abbreviation(offset)
        case "V": zone.name
        default: String(self.literals[count])
        }
    }

    private static func name(_ name: String, _ count: Int) -> String { count == 4 ? name : String(name.prefix(3)) }

    private static func offset(_ seconds: Int, hasMinutes: Bool, colon: String) -> String {
        let minutes = abs(seconds) / 60
        let hours = (seconds < 0 ? "-" : "+") + Self.padded(minutes / 60, 2)
        let rest = seconds % 60 == 0 ? "" : colon + Self.padded(abs(seconds) % 60, 2)
        return hasMinutes || seconds % 3_600 != 0 ? hours + colon + Self.padded(minutes % 60, 2) + rest : hours
    }

    private static func padded(_ number: Int, _ width: Int) -> String {
        let digits = String(number)
        return String(repeating: "0", count: max(0, width - digits.count)) + digits
    }

    // MARK: Reading

    /// Returns whether a field is the separator in `ss.SSS`, with no number directly after the fraction.
    private func startsDecimals(_ index: Int) -> Bool {
        guard index > 0, index + 1 < self.fields.count, self.fields[index].letter == Self.literal else { return false }
        let isBeforeNumber = index + 2 < self.fields.count && "yuMdHhmsS".contains(self.fields[index + 2].letter)
        return self.fields[index - 1].letter == "s" && self.fields[index + 1].letter == "S" && !isBeforeNumber
            && ".,".contains(self.literals[self.fields[index].count])
    }

    /// Parses a time.
    ///
    /// Returns nil if the text does not match the pattern or names a time that does not exist.
    func milliseconds(of text: String, in zone: ReferenceZone) -> Int64? {
        var reader = MomentReader(text)
        var weekday: String?
        var half: (hour: Int, isAfternoon: Bool) = (-1, false)
        for (index, (letter, count)) in self.fields.enumerated() where !self.startsDecimals(index - 1) {
            switch letter {
            case _ where self.startsDecimals(index): reader.decimals(after: self.literals[count])
            case "y", "u":
                guard let year = reader.digits(count == 2 ? 2 : 4) else { return nil }
                reader.moment.year = count == 2 ? year + (year < 69 ? 2_000 : 1_900) : year
            case "M" where count > 2:
                guard let place = reader.place(in: Moment.monthNames.map { Self.name($0, count) }) else { return nil }
                reader.moment.month = place + 1
            case "E":
                let names = Moment.weekdayNames.map { Self.name($0, count) }
                guard let place = reader.place(in: names) else { return nil }
                weekday = Moment.weekdayNames[place]
            case "M", "d", "H", "h", "m", "s":
                guard let number = reader.digits(2) ?? (count == 1 ? reader.digits(1) : nil) else { return nil }
                switch letter {
                case "M": reader.moment.month = number
                case "d": reader.moment.day = number
                case "H": reader.moment.hour = number
                case "h": half.hour = number
                case "m": reader.moment.minute = number
                default: reader.moment.second = number
                }
            case "a":
                guard let place = reader.place(in: ["AM", "PM"]) else { return nil }
                half.isAfternoon = place == 1
            case "S":
                guard let digits = reader.digits(count) else { return nil }
                reader.moment.millisecond = Int((Self.padded(digits, count) + "00").prefix(3)) ?? 0
            case "Z", "X", "x":
                guard reader.zoneOffset() else { return nil }
            case "z", "V":
                guard reader.zoneOffset() || reader.take(zone.name) || reader.zoneName() else { return nil }
            default:
                let literal = String(self.literals[count])
                // A space matches one or more spaces.
                if literal == " ", reader.rest.first != " " { return nil }
                guard literal == " " ? reader.skipSpaces() : reader.take(literal) else { return nil }
            }
        }
        if half.hour >= 0 {
            guard (1...12).contains(half.hour) else { return nil }
            reader.moment.hour = half.hour % 12 + (half.isAfternoon ? 12 : 0)
        }
        guard reader.rest.isEmpty, weekday == nil || weekday == reader.moment.weekdayName else { return nil }
        return reader.moment.milliseconds.map { reader.hasZone ? $0 : zone.moment(ofLocal: $0) }
    }
}

/// A time zone from Foundation, which has its own copy of the rules.
struct ReferenceZone {
    let name: String
    private let zone: TimeZone

    static let utc = ReferenceZone(name: "UTC", zone: .gmt)

    private init(name: String, zone: TimeZone) {
        (self.name, self.zone) = (name, zone)
    }

    init?(_ name: String) {
        var reader = MomentReader(name)
        if reader.zoneOffset(), reader.rest.isEmpty {
            guard let zone = TimeZone(secondsFromGMT: reader.moment.zoneMinutes * 60) else { return nil }
            self.init(name: name, zone: zone)
            return
        }
        guard let zone = TimeZone(identifier: name) else { return nil }
        self.init(name: name, zone: zone)
    }

    /// Returns the contents of the zone's file, which the machine reads.
    static func data(of name: String) -> [UInt8] {
        Array(FileManager.default.contents(atPath: "/usr/share/zoneinfo/\(name)") ?? Data())
    }

    func offset(at milliseconds: Int64) -> Int {
        self.zone.secondsFromGMT(for: Date(timeIntervalSince1970: Double(milliseconds) / 1_000))
    }

    /// Returns the zone's abbreviation.
    ///
    /// Only Europe/Berlin is handled, because Foundation uses different abbreviations for other zones.
    func abbreviation(_ offset: Int) -> String {
        self.name == "Europe/Berlin" ? (offset == 7_200 ? "CEST" : "CET") : self.name
    }

    /// Returns the first instant with the given local time.
    ///
    /// A skipped local time maps to the same distance after the transition.
    func moment(ofLocal local: Int64) -> Int64 {
        let before = local - Int64(self.offset(at: local - 86_400_000)) * 1_000
        let after = local - Int64(self.offset(at: local + 86_400_000)) * 1_000
        return [before, after].first { $0 + Int64(self.offset(at: $0)) * 1_000 == local } ?? before
    }
}
