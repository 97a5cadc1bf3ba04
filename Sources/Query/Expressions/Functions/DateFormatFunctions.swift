internal import Columns

/// The functions that format and parse timestamps using a pattern.
enum DateFormatFunctions {
    static let all: [ScalarFunction] = [
        ScalarFunction(
            "strftime",
            [.timestamp, .text],
            .text,
            [.options([1])],
            .text { Self.write($0, DateFormat.percent, &$1) }
        ),
        ScalarFunction(
            "to_char",
            [.timestamp, .text],
            .text,
            [.options([1])],
            .text { Self.write($0, DateFormat.template, &$1) }
        ),
        ScalarFunction(
            "date_format",
            [.timestamp, .text],
            .text,
            [.options([1])],
            .text { Self.write($0, DateFormat.java, &$1) }
        ),
        ScalarFunction(
            "strptime",
            [.text, .text],
            .timestamp,
            Self.parsing,
            .int64 { Self.read($0, DateFormat.percent) }
        ),
        ScalarFunction(
            "try_strptime",
            [.text, .text],
            .timestamp,
            [.options([1])],
            .int64 { $0.prepared(DateFormat.percent)?.read($0.text(0)) }
        ),
        ScalarFunction(
            "to_timestamp",
            [.text, .text],
            .timestamptz,
            Self.parsing,
            .int64 { Self.read($0, DateFormat.template) }
        ),
        ScalarFunction(
            "to_date",
            [.text, .text],
            .date,
            Self.parsing,
            .int64 { Self.read($0, DateFormat.template).map { CivilDate.split($0).days } }
        ),
        ScalarFunction(
            "dayname",
            [.timestamp],
            .text,
            [],
            .text { DateFormat.writeName(.dayofweek, of: $0.int64(0), &$1) }
        ),
        ScalarFunction(
            "monthname",
            [.timestamp],
            .text,
            [],
            .text { DateFormat.writeName(.month, of: $0.int64(0), &$1) }
        ),
    ]

    private static let parsing: [ScalarFunction.Trait] = [.options([1]), .fallible]

    private static func write(_ row: Row, _ compile: (Row) -> DateFormat?, _ output: inout TextWriter) -> Bool {
        row.prepared(compile)?.write(row.int64(0), &output) != nil
    }

    private static func read(_ row: Row, _ compile: (Row) -> DateFormat?) -> Int64? {
        guard let format = row.prepared(compile) else { return nil }
        return format.read(row.text(0)) ?? row.fail("the text is not a valid date in the given format")
    }
}

/// A compiled pattern for timestamps, in the syntax of `strftime`, `to_char` or `date_format`.
private final class DateFormat {
    private enum Letters: Sendable {
        case upper, lower, capitalised
    }

    private enum Item: Sendable {
        case byte(UInt8)
        case number(DatePart, width: Int)
        case shortYear
        case hour12
        /// The day of the week, where Sunday is 1.
        case weekdayFromOne
        case fraction(digits: Int)
        case name(DatePart, isShort: Bool, Letters)
        case meridiem(Letters)
        /// The time zone's offset or name, formatted as the associated string.
        case zone(StaticString)
    }

    private var items: [(item: Item, isPadded: Bool)] = []

    private static let specifiers: [Unicode.Scalar: [Item]] = [
        "Y": [.number(.year, width: 4)], "y": [.shortYear], "m": [.number(.month, width: 2)],
        "d": [.number(.day, width: 2)], "H": [.number(.hour, width: 2)], "I": [.hour12],
        "M": [.number(.minute, width: 2)], "S": [.number(.second, width: 2)], "f": [.fraction(digits: 6)],
        "g": [.fraction(digits: 3)], "j": [.number(.dayofyear, width: 3)], "u": [.number(.isodow, width: 1)],
        "w": [.number(.dayofweek, width: 1)], "V": [.number(.week, width: 2)], "G": [.number(.isoyear, width: 4)],
        "B": [.name(.month, isShort: false, .capitalised)], "b": [.name(.month, isShort: true, .capitalised)],
        "A": [.name(.dayofweek, isShort: false, .capitalised)], "a": [.name(.dayofweek, isShort: true, .capitalised)],
        "p": [.meridiem(.upper)], "z": [.zone("+00")], "Z": [.zone("UTC")], "%": [.byte(37)],
        "F": [.number(.year, width: 4), .byte(45), .number(.month, width: 2), .byte(45), .number(.day, width: 2)],
        "T": [.number(.hour, width: 2), .byte(58), .number(.minute, width: 2), .byte(58), .number(.second, width: 2)],
    ]

    /// The pattern keywords of `to_char`, in the order in which they are tried.
    ///
    /// The item is nil for an unsupported keyword.
    private static let words: [(word: StaticString, item: Item?)] = [
        ("yyyy", .number(.year, width: 4)), ("yyy", nil), ("yy", .shortYear), ("iyyy", .number(.isoyear, width: 4)),
        ("month", .name(.month, isShort: false, .upper)), ("mon", .name(.month, isShort: true, .upper)),
        ("mm", .number(.month, width: 2)), ("mi", .number(.minute, width: 2)), ("ms", .fraction(digits: 3)),
        ("day", .name(.dayofweek, isShort: false, .upper)), ("dy", .name(.dayofweek, isShort: true, .upper)),
        ("ddd", .number(.dayofyear, width: 3)), ("dd", .number(.day, width: 2)), ("d", .weekdayFromOne),
        ("hh24", .number(.hour, width: 2)), ("hh12", .hour12), ("hh", .hour12), ("ssss", nil),
        ("ss", .number(.second, width: 2)), ("us", .fraction(digits: 6)), ("q", .number(.quarter, width: 1)),
        ("iw", .number(.week, width: 2)), ("iddd", nil), ("id", .number(.isodow, width: 1)), ("am", .meridiem(.upper)),
        ("pm", .meridiem(.upper)), ("tzh", nil), ("tzm", nil), ("tz", .zone("UTC")), ("of", .zone("+00")),
        ("cc", .number(.century, width: 2)), ("y", nil), ("i", nil), ("w", nil), ("j", nil), ("th", nil), ("ff", nil),
        ("fx", nil), ("tm", nil), ("rm", nil), ("bc", nil), ("ad", nil), ("a.m.", nil), ("p.m.", nil),
    ]

    private static let months: [StaticString] = [
        "january", "february", "march", "april", "may", "june", "july", "august", "september", "october", "november",
        "december",
    ]
    private static let weekdays: [StaticString] = [
        "sunday", "monday", "tuesday", "wednesday", "thursday", "friday", "saturday",
    ]

    /// Compiles the second argument as a pattern of `strftime`.
    static func percent(_ row: Row) -> DateFormat? {
        let format = DateFormat()
        var cursor = TextCursor(row.text(1))
        while !cursor.isAtEnd {
            if cursor.take("%") {
                let isPadded = !cursor.take("-")
                guard let items = self.specifiers[Unicode.Scalar(cursor.next)] else {
                    let known = self.specifiers.keys.sorted().map { "%\($0)" }.joined(separator: " ")
                    return row.reject("the format has an unknown specifier; the valid specifiers are \(known)")
                }
                for item in items { format.items.append((item, isPadded && !self.isName(item))) }
            } else {
                format.items.append((.byte(cursor.next), false))
            }
            cursor.offset += 1
        }
        return format
    }

    /// The pattern letters of `date_format`, such as `yyyy`, and the items that they stand for.
    private static let runs: [String: Item] = [
        "yyyy": .number(.year, width: 4), "yy": .shortYear, "MMMM": .name(.month, isShort: false, .capitalised),
        "MMM": .name(.month, isShort: true, .capitalised), "MM": .number(.month, width: 2),
        "dd": .number(.day, width: 2), "DDD": .number(.dayofyear, width: 3), "HH": .number(.hour, width: 2),
        "hh": .hour12, "mm": .number(.minute, width: 2), "ss": .number(.second, width: 2), "SSS": .fraction(digits: 3),
        "SSSSSS": .fraction(digits: 6), "EEEE": .name(.dayofweek, isShort: false, .capitalised),
        "EEE": .name(.dayofweek, isShort: true, .capitalised), "a": .meridiem(.upper),
    ]

    /// Compiles the second argument as a pattern of `date_format`, in which text between single quotes is literal.
    static func java(_ row: Row) -> DateFormat? {
        let (format, pattern) = (DateFormat(), row.text(1).array)
        var (index, isQuoted) = (0, false)
        while index < pattern.count {
            let byte = pattern[index]
            var count = pattern[index...].prefix { $0 == byte }.count
            if byte == 39 {
                count = min(count, 2)
                if count == 2 { format.items.append((.byte(byte), false)) } else { isQuoted.toggle() }
            } else if isQuoted || !(97...122).contains(byte | 32) {
                for _ in 0..<count { format.items.append((.byte(byte), false)) }
            } else {
                let run = String(decoding: pattern[index..<index + count], as: UTF8.self)
                guard let item = self.runs[run] ?? (count == 1 && byte != 121 ? self.runs[run + run] : nil) else {
                    return row.reject("the pattern \(run) is not supported; put literal text in single quotes")
                }
                format.items.append((item, count > 1 && !self.isName(item)))
            }
            index += count
        }
        return format
    }

    private static func isName(_ item: Item) -> Bool { if case .name = item { true } else { false } }

    /// Compiles the second argument as a pattern of `to_char`.
    static func template(_ row: Row) -> DateFormat? {
        let format = DateFormat()
        var (cursor, isQuoted) = (TextCursor(row.text(1)), false)
        while !cursor.isAtEnd {
            guard !cursor.take("\"") else {
                isQuoted.toggle()
                continue
            }
            let isPadded = isQuoted || !cursor.take(word: "fm")
            let written = cursor.rest
            guard !isQuoted, let match = self.words.first(where: { cursor.take(word: $0.word) }) else {
                if !cursor.isAtEnd { format.items.append((.byte(cursor.next), false)) }
                cursor.offset += 1
                continue
            }
            guard var item = match.item else {
                return row.reject("the pattern \(match.word) is not supported; put literal text in double quotes")
            }
            let letters: Letters =
                written[0] >= 97 ? .lower : written.count > 1 && written[1] >= 97 ? .capitalised : .upper
            if case .name(let part, let isShort, _) = item { item = .name(part, isShort: isShort, letters) }
            if case .meridiem = item { item = .meridiem(letters) }
            format.items.append((item, isPadded))
        }
        return format
    }

    static func writeName(_ part: DatePart, of timestamp: Int64, _ output: inout TextWriter) -> Bool {
        self.write(self.name(part, of: timestamp), .capitalised, &output)
        return true
    }

    private static func name(_ part: DatePart, of timestamp: Int64) -> Bytes {
        let value = Int(part.value(timestamp: timestamp))
        return Bytes(part == .month ? self.months[value - 1] : self.weekdays[value])
    }

    private static func write(_ word: Bytes, _ letters: Letters, _ output: inout TextWriter) {
        for index in 0..<word.count {
            output.append(
                byte: letters == .upper || (letters == .capitalised && index == 0) ? word[index] - 32 : word[index]
            )
        }
    }

    func write(_ timestamp: Int64, _ output: inout TextWriter) {
        func value(_ part: DatePart) -> Int64 { part.value(timestamp: timestamp) }
        for (item, isPadded) in self.items {
            switch item {
            case .byte(let byte): output.append(byte: byte)
            case .number(let part, let width): output.append(integer: value(part), width: isPadded ? width : 1)
            case .shortYear: output.append(integer: abs(value(.year)) % 100, width: isPadded ? 2 : 1)
            case .hour12: output.append(integer: (value(.hour) + 11) % 12 + 1, width: isPadded ? 2 : 1)
            case .weekdayFromOne: output.append(integer: value(.dayofweek) + 1)
            case .fraction(let digits):
                output.append(integer: value(.microsecond) % 1_000_000 / (digits == 3 ? 1_000 : 1), width: digits)
            case .name(let part, let isShort, let letters):
                let name = Self.name(part, of: timestamp)
                Self.write(isShort ? name.prefix(3) : name, letters, &output)
                if isPadded, !isShort { for _ in name.count..<9 { output.append(" ") } }
            case .meridiem(let letters): Self.write(Bytes(value(.hour) < 12 ? "am" : "pm"), letters, &output)
            case .zone(let text): output.append(text)
            }
        }
    }

    /// The date and time fields that have been parsed so far.
    private struct Reading {
        var date = CivilDate(year: 1_900, month: 1, day: 1)
        var dayOfYear: Int64?
        var hour: Int64 = 0
        var isAfternoon: Bool?

        /// The microseconds since the start of the hour, minus the UTC offset.
        var microseconds: Int64 = 0
    }

    /// Returns the timestamp, or nil if the text does not match the whole pattern or is not a valid date.
    func read(_ text: Bytes) -> Int64? {
        var (cursor, reading) = (TextCursor(trimming: text), Reading())
        for (item, _) in self.items {
            guard Self.read(item, &cursor, &reading) else { return nil }
        }
        guard cursor.isAtEnd, reading.date.isValid, reading.date.year != 0 else { return nil }
        if let isAfternoon = reading.isAfternoon {
            guard (1...12).contains(reading.hour) else { return nil }
            reading.hour = reading.hour % 12 + (isAfternoon ? 12 : 0)
        }
        var days = reading.date.days
        if let day = reading.dayOfYear {
            days = CivilDate(year: reading.date.year, month: 1, day: 1).days + day - 1
            guard CivilDate(days: days).year == reading.date.year else { return nil }
        }
        return CivilDate.timestamp(days: days, time: reading.hour * 3_600_000_000 + reading.microseconds)
    }

    private static func read(_ item: Item, _ cursor: inout TextCursor, _ reading: inout Reading) -> Bool {
        switch item {
        case .byte(let byte):
            guard TextCursor.isSpace(byte) else { return !cursor.isAtEnd && cursor.take(Unicode.Scalar(byte)) }
            cursor.skipSpaces()
        case .number(let part, let width):
            guard let value = cursor.takeNumber(limit: width) else { return false }
            return self.set(part, to: value, &reading)
        case .shortYear:
            guard let value = cursor.takeNumber(limit: 2) else { return false }
            reading.date.year = value + (value < 69 ? 2_000 : 1_900)
        case .hour12:
            guard let value = cursor.takeNumber(limit: 2) else { return false }
            (reading.hour, reading.isAfternoon) = (value, reading.isAfternoon ?? false)
        case .weekdayFromOne: return cursor.takeNumber(limit: 1) != nil
        case .fraction:
            guard cursor.isAtDigit else { return false }
            reading.microseconds += cursor.takeMillionths()
        case .name(let part, let isShort, _):
            let rest = cursor.rest
            let names = part == .month ? self.months : self.weekdays
            let found = names.firstIndex { name in
                let word = isShort ? Bytes(name).prefix(3) : Bytes(name)
                guard word.count <= rest.count, (0..<word.count).allSatisfy({ rest[$0] | 32 == word[$0] }) else {
                    return false
                }
                cursor.offset += word.count
                return true
            }
            guard let found else { return false }
            if part == .month { reading.date.month = Int64(found + 1) }
        case .meridiem:
            reading.isAfternoon = cursor.take(word: "pm")
            return reading.isAfternoon == true || cursor.take(word: "am")
        case .zone:
            guard let offset = cursor.takeZoneOffset() else { return false }
            reading.microseconds -= offset
        }
        return true
    }

    /// Sets a date field.
    ///
    /// Returns false if the value is out of range or the field is not supported in parsing.
    private static func set(_ part: DatePart, to value: Int64, _ reading: inout Reading) -> Bool {
        switch part {
        case .year: reading.date.year = value
        case .month: reading.date.month = value
        case .day: reading.date.day = value
        case .dayofyear: reading.dayOfYear = value
        case .hour:
            reading.hour = value
            return value < 24
        case .minute, .second:
            reading.microseconds += value * (part.microseconds ?? 0)
            return value < 60
        default: return part == .dayofweek || part == .isodow
        }
        return true
    }
}
