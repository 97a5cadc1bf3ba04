internal import Columns

extension TextTemplate {
    /// The keywords that `%I` quotes.
    private static let keywords: [[UInt8]] = """
        all analyse analyze and any array as asc asymmetric authorization between bigint binary bit boolean both case
        cast char character check coalesce collate collation column concurrently constraint create cross current_catalog
        current_date current_role current_schema current_time current_timestamp current_user dec decimal default
        deferrable desc distinct do else end except exists extract false fetch float for foreign freeze from full grant
        greatest group grouping having ilike in initially inner inout int integer intersect interval into is isnull join
        lateral leading least left like limit localtime localtimestamp national natural nchar none normalize not notnull
        null nullif numeric offset on only or order out outer overlaps overlay placing position precision primary real
        references returning right row select session_user setof similar smallint some substring symmetric table
        tablesample then time timestamp to trailing treat trim true union unique user using values varchar variadic
        verbose when where window with
        """.split(whereSeparator: \.isWhitespace).map { Array($0.utf8) }

    /// Formats a row whose arguments are text, booleans or numbers.
    func write(_ row: Row, _ output: inout TextWriter) -> Bool? {
        if self.syntax != .postgres, (1..<row.count).contains(where: row.isNull) { return nil }
        for var field in self.placeholders {
            for byte in field.prefix { output.append(byte: byte) }
            if field.isBare, Self.writeBare(field.argument, row, &output) { continue }
            guard self.resolveSizes(&field, row) == true else { return nil }
            self.scratch.count = 0
            let type = row.call.types[field.argument]
            let isText = type == .text || (type == .boolean && field.conversion ?? "s" == "s")
            if self.syntax == .postgres {
                guard self.writeQuoted(field, row) == true else { return nil }
            } else if isText {
                guard field.conversion ?? "s" == "s" else {
                    return row.reject("argument \(field.argument) is not a number")
                }
                self.writePlain(field.argument, row)
                if let count = field.precision { self.scratch.count = self.scratch.bytes.length(ofFirst: count) }
            } else {
                guard self.writeNumber(field, row) == true else { return nil }
            }
            self.align(field, isText: isText, &output)
        }
        for byte in self.suffix { output.append(byte: byte) }
        return true
    }

    /// Writes a text or an integer as it is, and returns false for any other argument.
    private static func writeBare(_ argument: Int, _ row: Row, _ output: inout TextWriter) -> Bool {
        guard argument < row.count, !row.isNull(argument) else { return false }
        switch row.call.types[argument] {
        case .text: output.append(row.text(argument))
        case .bigint: output.append(decimal: row.exact(argument), scale: 0)
        default: return false
        }
        return true
    }

    private func resolveSizes(_ field: inout Placeholder, _ row: Row) -> Bool? {
        guard max(field.argument, field.widthArgument ?? 0, field.precisionArgument ?? 0) < row.count else {
            return row.reject("the format needs more arguments")
        }
        func size(_ argument: Int) -> Int {
            row.isNull(argument) ? 0 : row.call.types[argument].isInteger ? row.int(argument) : .max
        }
        field.width = field.widthArgument.map(size) ?? field.width
        field.precision = field.precisionArgument.map(size) ?? field.precision
        guard field.width.magnitude <= Self.widthLimit, (0...Self.widthLimit).contains(field.precision ?? 0) else {
            return row.fail("a width or precision must be an integer of at most \(Self.widthLimit)")
        }
        if field.width < 0 { (field.width, field.alignment, field.fill) = (-field.width, "<", 32) }
        return true
    }

    private func align(_ field: Placeholder, isText: Bool, _ output: inout TextWriter) {
        let text = self.scratch.bytes
        let missing = field.width == 0 ? 0 : max(field.width - text.characterCount, 0)
        let alignment: Unicode.Scalar = field.alignment ?? (isText ? "<" : ">")
        var cursor = TextCursor(text)
        if alignment == "=", !isText {
            _ = cursor.takeSign() || cursor.take(" ")
            _ = cursor.take(word: "0x") || cursor.take(word: "0b")
        }
        let before = alignment == "<" ? 0 : alignment == "^" ? missing / 2 : missing
        output.append(text.prefix(cursor.offset))
        output.pad(before, with: field.fill)
        output.append(cursor.rest)
        output.pad(missing - before, with: field.fill)
    }

    private func writePlain(_ argument: Int, _ row: Row) {
        switch row.call.types[argument] {
        case .text: self.scratch.append(row.text(argument))
        case .boolean:
            let word = Bytes(row.boolean(argument) ? "true" : "false")
            self.scratch.append(self.syntax == .postgres ? word.prefix(1) : word)
        case .double:
            self.scratch.append(double: row.double(argument))
            if self.scratch.bytes.ends(with: Bytes(".0")) { self.scratch.count -= 2 }
        case let type: self.scratch.append(decimal: row.exact(argument), scale: type.scale)
        }
    }

    private func writeQuoted(_ field: Placeholder, _ row: Row) -> Bool? {
        guard !row.isNull(field.argument) else {
            if field.conversion == "L" { self.scratch.append("NULL") }
            return field.conversion == "I" ? row.fail("an identifier cannot be NULL") : true
        }
        self.writePlain(field.argument, row)
        guard field.conversion != "s" else { return true }
        let (text, isName) = (self.scratch.bytes.array, field.conversion == "I")
        let isPlain = text.allSatisfy { (97...122).contains($0) || (48...57).contains($0) || $0 == 95 }
        if isName, isPlain, text.first ?? 0 > 57, !Self.keywords.contains(text) { return true }
        let quote: UInt8 = isName ? 34 : 39
        self.scratch.count = 0
        if !isName, text.contains(92) { self.scratch.append("E") }
        self.scratch.append(byte: quote)
        for byte in text { self.scratch.pad(byte == quote || (byte == 92 && !isName) ? 2 : 1, with: byte) }
        self.scratch.append(byte: quote)
        return true
    }

    private func writeNumber(_ field: Placeholder, _ row: Row) -> Bool? {
        let (type, conversion) = (row.call.types[field.argument], field.conversion ?? "s")
        let whole: Int128 =
            type == .double ? 0 : type == .boolean ? (row.boolean(field.argument) ? 1 : 0) : row.exact(field.argument)
        let value =
            type == .double
            ? row.double(field.argument) : Self.double(whole) / Self.double(PowersOfTen.wide(type.scale))
        let isWhole = type != .double && type.scale == 0
        if value.sign == .minus {
            self.scratch.append("-")
        } else if let sign = field.sign {
            self.scratch.append(byte: sign)
        }
        let start = self.scratch.count
        switch conversion {
        case "e", "E", "f", "F", "g", "G":
            self.scratch.append(value.magnitude, conversion: conversion, precision: field.precision ?? 6)
        case "s" where !isWhole:
            if field.precision == nil, value.isFinite {
                self.scratch.append(double: value.magnitude)
            } else {
                self.scratch.append(value.magnitude, conversion: "g", precision: field.precision ?? 6)
            }
        case _ where !isWhole: return row.reject("argument \(field.argument) is not an integer")
        case "c":
            guard let code = UInt32(exactly: whole), let scalar = Unicode.Scalar(code) else {
                return row.fail("the number is not a code point")
            }
            self.scratch.append(scalar: scalar)
        default: self.writeInteger(whole.magnitude, field, conversion)
        }
        if let separator = field.separator { self.group(from: start, with: separator) }
        return true
    }

    /// The standard library converts an `Int128` with unspecialised code, which is a hundred times slower.
    private static func double(_ value: Int128) -> Double { Int64(exactly: value).map { Double($0) } ?? Double(value) }

    private func writeInteger(_ value: UInt128, _ field: Placeholder, _ conversion: Unicode.Scalar) {
        let radix: UInt128 =
            conversion == "b" ? 2 : conversion == "o" ? 8 : conversion == "x" || conversion == "X" ? 16 : 10
        if field.showsBase, radix != 10 {
            self.scratch.append("0")
            if radix != 8 { self.scratch.append(scalar: conversion) }
        }
        var (place, length) = (UInt128(1), 1)
        while place <= value / radix { (place, length) = (place * radix, length + 1) }
        self.scratch.pad((field.precision ?? 0) - length, with: 48)
        let digits = Bytes(conversion == "X" ? "0123456789ABCDEF" : "0123456789abcdef")
        for _ in 0..<length {
            self.scratch.append(byte: digits[Int(value / place % radix)])
            place /= radix
        }
    }

    /// Inserts a thousands separator into the run of digits that starts at the given offset.
    private func group(from start: Int, with separator: UInt8) {
        var cursor = TextCursor(self.scratch.bytes.suffix(from: start))
        let (end, count) = (start + cursor.takeDigits().count, self.scratch.count)
        var added = (end - start - 1) / 3
        self.scratch.pad(added)
        let cells = self.scratch.cells
        if separator == 46, end < count, cells[end] == 46 { cells[end] = 44 }
        for index in (start..<count).reversed() where added > 0 {
            cells[index + added] = cells[index]
            guard index < end, (end - index) % 3 == 0 else { continue }
            added -= 1
            cells[index + added] = separator
        }
    }
}
