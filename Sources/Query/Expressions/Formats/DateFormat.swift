package import Columns

/// A compiled pattern for dates, times and intervals.
package final class DateFormat: Sendable {
    package enum Syntax: Sendable {
        /// The syntax of `strftime`.
        case percent
        /// The syntax of `strftime` in the options of a file, in which `%Y` needs four digits.
        case file
        /// The syntax of `to_char`.
        case template
        /// The syntax of `date_format`.
        case java
    }

    enum Quantity: Hashable, Sendable {
        case part(DatePart)
        /// The last digits of a year.
        case last(DatePart)
        case hour12, secondOfDay, julianDay, weekOfMonth, weekOfYear, isoDayOfYear, offsetMinute
        /// The day of the week, where Sunday is 1.
        case weekdayFromOne
        /// The week of the year, where week 1 starts on the first Sunday (0) or Monday (1).
        case week(firstDay: Int64)
        /// A week that starts on Sunday and belongs to the year in which it ends, and that year.
        case americanWeek, americanWeekYear
    }

    enum Kind: Hashable, Sendable {
        case byte(UInt8)
        case number(Quantity, width: Int)
        case fraction(digits: Int)
        case name(DatePart, isShort: Bool)
        case meridiem(hasDots: Bool)
        case era(hasDots: Bool)
        case offset(hasMinutes: Bool)
        case romanMonth, groupedYear, offsetHour, zoneName
    }

    struct Item: Sendable {
        var kind: Kind
        /// The byte that pads a number on the left or a name on the right.
        var padding: UInt8?
        var letters = LetterCase.capitalised
        /// The case of the ordinal suffix, if there is one.
        var ordinal: LetterCase?
    }

    let items: [Item]
    let syntax: Syntax
    let fixedLayout: FixedDateLayout?
    let hasEra: Bool
    package let hasOffset: Bool

    package init(_ pattern: Bytes, _ syntax: Syntax) throws(QueryError) {
        switch syntax {
        case .percent, .file: self.items = try Self.percent(pattern)
        case .template: self.items = Self.template(pattern)
        case .java: self.items = try Self.java(pattern.array)
        }
        self.syntax = syntax
        self.fixedLayout = FixedDateLayout(self.items)
        self.hasOffset = self.items.contains { $0.kind == .offset(hasMinutes: false) || $0.kind == .zoneName }
        self.hasEra = self.items.contains { if case .era = $0.kind { true } else { false } }
    }

    private static func part(_ part: DatePart, _ width: Int) -> Kind { .number(.part(part), width: width) }

    private static func item(_ kind: Kind, padding: UInt8?) -> Item {
        if case .name = kind { Item(kind: kind) } else { Item(kind: kind, padding: padding, letters: .upper) }
    }

    // MARK: strftime

    private static let specifiers: [Unicode.Scalar: Kind] = [
        "Y": part(.year, 4), "y": .number(.last(.year), width: 2), "m": part(.month, 2), "d": part(.day, 2),
        "e": part(.day, 2), "H": part(.hour, 2), "I": .number(.hour12, width: 2), "M": part(.minute, 2),
        "S": part(.second, 2), "f": .fraction(digits: 6), "g": .fraction(digits: 3), "n": .fraction(digits: 9),
        "j": part(.dayofyear, 3), "u": part(.isodow, 1), "w": part(.dayofweek, 1), "V": part(.week, 2),
        "G": part(.isoyear, 4), "U": .number(.week(firstDay: 0), width: 2), "W": .number(.week(firstDay: 1), width: 2),
        "B": .name(.month, isShort: false), "b": .name(.month, isShort: true), "A": .name(.dayofweek, isShort: false),
        "a": .name(.dayofweek, isShort: true), "p": .meridiem(hasDots: false), "z": .offset(hasMinutes: false),
        "Z": .zoneName, "%": .byte(37),
    ]

    private static let combinations: [Unicode.Scalar: StaticString] = [
        "F": "%Y-%m-%d", "T": "%H:%M:%S", "x": "%F", "X": "%T", "c": "%F %T", "D": "%m/%d/%y", "R": "%H:%M", "h": "%b",
    ]

    private static func percent(_ pattern: Bytes) throws(QueryError) -> [Item] {
        var (items, cursor) = ([Item](), TextCursor(pattern))
        while !cursor.isAtEnd {
            defer { cursor.offset += 1 }
            guard cursor.take("%") else {
                items.append(Item(kind: .byte(cursor.next)))
                continue
            }
            let isPadded = !cursor.take("-")
            let letter = Unicode.Scalar(cursor.next)
            if let kind = self.specifiers[letter] {
                items.append(self.item(kind, padding: !isPadded ? nil : letter == "e" ? 32 : 48))
            } else if let parts = self.combinations[letter] {
                items += try self.percent(Bytes(parts)).map { self.item($0.kind, padding: isPadded ? 48 : nil) }
            } else {
                let known = (Array(self.specifiers.keys) + self.combinations.keys).sorted().map { "%\($0)" }
                let help = "the valid specifiers are \(known.joined(separator: " "))"
                throw QueryError(FunctionCall.invalidOptionCode, "the format has an unknown specifier", help: help)
            }
        }
        return items
    }

    // MARK: date_format

    private static let runs: [String: Kind] = [
        "yyyy": part(.year, 4), "yy": .number(.last(.year), width: 2), "y": part(.year, 4), "MM": part(.month, 2),
        "MMMM": .name(.month, isShort: false), "MMM": .name(.month, isShort: true), "dd": part(.day, 2),
        "DDD": part(.dayofyear, 3), "D": part(.dayofyear, 3), "HH": part(.hour, 2), "hh": .number(.hour12, width: 2),
        "mm": part(.minute, 2), "ss": part(.second, 2), "EEEE": .name(.dayofweek, isShort: false),
        "EEE": .name(.dayofweek, isShort: true), "EE": .name(.dayofweek, isShort: true), "QQ": part(.quarter, 2),
        "a": .meridiem(hasDots: false), "z": .zoneName, "xxx": .offset(hasMinutes: true),
        "YYYY": .number(.americanWeekYear, width: 4), "ww": .number(.americanWeek, width: 2),
    ]

    /// Compiles a pattern in which text between single quotes is literal.
    private static func java(_ pattern: [UInt8]) throws(QueryError) -> [Item] {
        var (items, index, isQuoted) = ([Item](), 0, false)
        while index < pattern.count {
            let byte = pattern[index]
            let count = pattern[index...].prefix(byte == 39 ? 2 : .max).prefix { $0 == byte }.count
            let run = String(decoding: pattern[index..<index + count], as: UTF8.self)
            index += count
            if byte == 39 {
                if count == 2 { items.append(Item(kind: .byte(byte))) } else { isQuoted.toggle() }
            } else if isQuoted || !(97...122).contains(byte | 32) {
                items += repeatElement(Item(kind: .byte(byte)), count: count)
            } else if run.first == "S", count <= 9 {
                items.append(Item(kind: .fraction(digits: count)))
            } else if run == "Z" {
                items += [Item(kind: .offsetHour), self.item(.number(.offsetMinute, width: 2), padding: 48)]
            } else if let kind = self.runs[run] ?? (count == 1 ? self.runs[run + run] : nil) {
                items.append(self.item(kind, padding: count > 1 ? 48 : nil))
            } else {
                let help = "put literal text in single quotes"
                throw QueryError(FunctionCall.invalidOptionCode, "the pattern \(run) is not supported", help: help)
            }
        }
        return items
    }

    // MARK: to_char

    /// The keywords, in the order in which they are tried.
    private static let words: KeyValuePairs<StaticString, Kind> = [
        "y,yyy": .groupedYear, "yyyy": part(.year, 4), "yyy": .number(.last(.year), width: 3),
        "yy": .number(.last(.year), width: 2), "y": .number(.last(.year), width: 1), "iyyy": part(.isoyear, 4),
        "iyy": .number(.last(.isoyear), width: 3), "iy": .number(.last(.isoyear), width: 2), "iw": part(.week, 2),
        "iddd": .number(.isoDayOfYear, width: 3), "id": part(.isodow, 1), "i": .number(.last(.isoyear), width: 1),
        "month": .name(.month, isShort: false), "mon": .name(.month, isShort: true), "mm": part(.month, 2),
        "mi": part(.minute, 2), "ms": .fraction(digits: 3), "us": .fraction(digits: 6), "rm": .romanMonth,
        "day": .name(.dayofweek, isShort: false), "dy": .name(.dayofweek, isShort: true), "ddd": part(.dayofyear, 3),
        "dd": part(.day, 2), "d": .number(.weekdayFromOne, width: 1), "hh24": part(.hour, 2),
        "hh12": .number(.hour12, width: 2), "hh": .number(.hour12, width: 2), "sssss": .number(.secondOfDay, width: 1),
        "ssss": .number(.secondOfDay, width: 1), "ss": part(.second, 2), "q": part(.quarter, 1),
        "ff1": .fraction(digits: 1), "ff2": .fraction(digits: 2), "ff3": .fraction(digits: 3),
        "ff4": .fraction(digits: 4), "ff5": .fraction(digits: 5), "ff6": .fraction(digits: 6),
        "am": .meridiem(hasDots: false), "pm": .meridiem(hasDots: false), "a.m.": .meridiem(hasDots: true),
        "p.m.": .meridiem(hasDots: true), "ad": .era(hasDots: false), "bc": .era(hasDots: false),
        "a.d.": .era(hasDots: true), "b.c.": .era(hasDots: true), "tzh": .offsetHour,
        "tzm": .number(.offsetMinute, width: 2), "tz": .zoneName, "of": .offset(hasMinutes: false),
        "cc": part(.century, 2), "ww": .number(.weekOfYear, width: 2), "w": .number(.weekOfMonth, width: 1),
        "j": .number(.julianDay, width: 1),
    ]

    private static func template(_ pattern: Bytes) -> [Item] {
        var (items, cursor) = ([Item](), TextCursor(pattern))
        while !cursor.isAtEnd {
            if cursor.take(word: "fx") { continue }
            let (isFilled, isTranslated) = (cursor.take(word: "fm"), cursor.take(word: "tm"))
            let written = cursor.rest
            guard let kind = self.words.first(where: { cursor.take(word: $0.key) })?.value else {
                items += cursor.takeTemplateLiteral().map { Item(kind: .byte($0)) }
                continue
            }
            var item = Item(kind: kind, padding: isFilled ? nil : 48, letters: LetterCase(of: written))
            if case .name = kind, isTranslated { item.padding = nil }
            let suffix = cursor.rest
            if cursor.take(word: "th") { item.ordinal = LetterCase(of: suffix) }
            items.append(item)
        }
        return items
    }
}

enum LetterCase: Sendable {
    case upper, lower, capitalised

    /// Detects the case of a keyword from its first two letters.
    init(of word: Bytes) { self = word[0] >= 97 ? .lower : word.count > 1 && word[1] >= 97 ? .capitalised : .upper }
}

extension TextCursor {
    /// Consumes one literal byte of a `to_char` pattern, or literal text in double quotes.
    mutating func takeTemplateLiteral() -> [UInt8] {
        if self.take(word: "\\\"") { return [34] }
        var (bytes, isQuoted) = ([UInt8](), self.take("\""))
        repeat {
            if isQuoted, self.take("\"") { break }
            if isQuoted { _ = self.take("\\") }
            if self.isAtEnd { isQuoted = false } else { bytes.append(self.next) }
            self.offset += 1
        } while isQuoted
        return bytes
    }
}

extension TextWriter {
    /// Appends a lower-case word in the given case.
    mutating func append(_ word: Bytes, in letters: LetterCase) {
        for index in 0..<word.count {
            let isUpper = letters == .upper || (letters == .capitalised && index == 0)
            self.append(byte: isUpper && word[index] >= 97 ? word[index] - 32 : word[index])
        }
    }

    mutating func append(ordinalSuffixOf number: UInt64, in letters: LetterCase) {
        let last = number / 10 % 10 == 1 ? 0 : number % 10
        let suffix: StaticString = last == 1 ? "st" : last == 2 ? "nd" : last == 3 ? "rd" : "th"
        self.append(Bytes(suffix), in: letters)
    }

    /// Appends a byte `count` times, or nothing if `count` is negative.
    mutating func pad(_ count: Int, with byte: UInt8 = 32) { for _ in 0..<max(count, 0) { self.append(byte: byte) } }
}
