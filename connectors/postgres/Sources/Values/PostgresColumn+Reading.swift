internal import Columns

/// The conversion of PostgreSQL's text to typed values.
extension PostgresColumn {
    /// Converts a column of ``TextRows`` to a type for which ``PostgresType/isReadable(as:)`` is true.
    ///
    /// With `losses`, a `numeric` that has more decimal places than its default type is rounded with a warning.
    ///
    /// - Throws: An error with the row of the first value that the type cannot hold exactly.
    func values(_ text: Column, as type: SQLType, losses: ValueLosses? = nil) throws(QueryError) -> Column {
        do {
            guard self.type.dimensions > 0 else { return try self.scalars(text, as: type, losses) }
            guard type == .json else { return type == .text ? text : try self.lists(text, as: type, losses) }
            return try TextConversion.json(self.lists(text, as: self.type.sqlType, losses), self.type.sqlType)
        } catch {
            var error = error
            let others = type.isNumeric && type != .double ? "a wider DECIMAL, DOUBLE or TEXT" : "TEXT"
            error.message = "in the column \(Quoted.name(self.name)) of type \(self.type.name), \(error.message)"
            error.help = "declare the column as \(others), or convert it in the database"
            throw error
        }
    }

    private func scalars(_ text: Column, as type: SQLType, _ losses: ValueLosses?) throws(QueryError) -> Column {
        var text = text
        if self.type.builtin == .character {
            // PostgreSQL ignores the padding in comparisons, and removes it in a cast to text.
            text = Self.shortening(text) { value in
                var end = value.count
                while end > 0, value[end &- 1] == 32 { end &-= 1 }
                return end
            }
        } else if self.type.builtin == .numeric, type.isInteger {
            text = Self.shortening(text) { value in
                Self.scale(of: value) > 0 ? value.count : (0..<value.count).first { value[$0] == 46 } ?? value.count
            }
        }
        let values = try TextConversion.parse(text, as: type, isLenient: false)
        if type == .json { try losses?.check(json: text, of: self) }
        guard type.isDecimal, type != self.type.scalarType || self.type.isWideNumeric else { return values }
        let (texts, scale) = (text.texts, type.scale)
        defer { withExtendedLifetime(text) {} }
        for row in 0..<text.count where Self.scale(of: texts.bytes(at: row)) > scale {
            guard let losses, type == self.type.scalarType else {
                throw Self.error(text, row, type, "the value would be rounded")
            }
            losses.warn(
                of: self,
                "values such as \(texts.bytes(at: row).quoted) are rounded to \(scale) decimal places; \(losses.advice)"
            )
            break
        }
        return values
    }

    /// Returns each value cut to the length that `length` computes for it.
    static func shortening(_ text: Column, to length: (Bytes) -> Int) -> Column {
        var result = Column(.bytes, count: text.count)
        (result.nulls, result.owners) = (text.nulls, text.owners)
        let (from, to) = (text.texts, result.texts)
        for row in 0..<text.count { to[row] = TextView(padded: from.bytes(at: row)[0..<length(from.bytes(at: row))]) }
        return result
    }

    /// Returns the number of digits that a number needs after its decimal point.
    private static func scale(of number: Bytes) -> Int {
        var cursor = TextCursor(trimming: number)
        _ = (cursor.takeSign(), cursor.takeDigits(), cursor.take("."))
        let fraction = cursor.takeDigits()
        var scale = fraction.count
        while scale > 0, fraction[scale &- 1] == 48 { scale &-= 1 }
        guard cursor.take(word: "e") else { return scale }
        let sign = cursor.takeSign() ? 1 : -1
        return scale + sign * Int(cursor.takeNumber(limit: 9) ?? 0)
    }

    private static func error(_ text: Column, _ row: Int, _ type: SQLType, _ reason: String) -> QueryError {
        var error = QueryError(
            "invalid-cast",
            "cannot convert \(text.texts.bytes(at: row).quoted) to \(type): \(reason)"
        )
        error.row = row
        return error
    }

    private func lists(_ text: Column, as type: SQLType, _ losses: ValueLosses?) throws(QueryError) -> Column {
        guard case .list(let element) = type else { return try self.scalars(text, as: type, losses) }
        var parser = ArrayParser(hasSubarrays: element.isList)
        var ends: [Int] = []
        for row in 0..<text.count {
            guard text.isNull(row) || parser.append(text.texts.bytes(at: row)) else {
                throw Self.error(text, row, type, "the array has other dimensions, or does not start at index 1")
            }
            ends.append(parser.count)
        }
        do {
            let values = try self.lists(parser.column, as: element, losses)
            return try ListElements(values, ends: Selection(ends), nulls: text.nulls).lists(of: element)
        } catch {
            var error = error
            error.row = error.row.flatMap { index in ends.firstIndex { $0 > index } }
            throw error
        }
    }
}

/// A parser that collects the elements of the outermost dimension of arrays.
private struct ArrayParser {
    private let hasSubarrays: Bool
    private var elements: [TextView?] = []
    private var arena = TextArena()

    init(hasSubarrays: Bool) { self.hasSubarrays = hasSubarrays }

    var count: Int { self.elements.count }

    var column: Column {
        var column = Column(.bytes, count: self.count)
        let nulls = Buffer(byteCount: self.count)
        let (texts, flags) = (column.texts, nulls.cells(UInt8.self))
        for (row, element) in self.elements.enumerated() {
            (texts[row], flags[row]) = (element ?? TextView(), element == nil ? 1 : 0)
        }
        (column.nulls, column.owners) = (nulls, self.arena.blocks)
        return column
    }

    /// Appends the elements of an array, or returns false if it does not have the expected form.
    mutating func append(_ text: Bytes) -> Bool {
        var cursor = TextCursor(text)
        guard cursor.take("{") else { return false }
        if cursor.take("}") { return cursor.isAtEnd }
        repeat {
            guard (cursor.next == UInt8(ascii: "{")) == self.hasSubarrays else { return false }
            var (depth, isQuoted) = (0, false)
            let start = cursor.offset
            scanning: while !cursor.isAtEnd {
                switch Unicode.Scalar(cursor.next) {
                case "\\": cursor.offset += 1
                case "\"": isQuoted.toggle()
                case _ where isQuoted: break
                case "," where depth == 0, "}" where depth == 0: break scanning
                case "{": depth += 1
                case "}": depth -= 1
                default: break
                }
                cursor.offset += 1
            }
            guard !cursor.isAtEnd else { return false }
            let element = self.decode(text[start..<cursor.offset])
            self.elements.append(element)
        } while cursor.take(",")
        return cursor.take("}") && cursor.isAtEnd
    }

    private mutating func decode(_ element: Bytes) -> TextView? {
        guard element.count >= 2, element[0] == UInt8(ascii: "\"") else {
            return element.equals(Bytes("NULL")) ? nil : self.arena.store(element)
        }
        let space = self.arena.reserve(element.count)
        var (offset, count) = (1, 0)
        while offset < element.count - 1 {
            if element[offset] == UInt8(ascii: "\\") { offset += 1 }
            space[count] = element[offset]
            (offset, count) = (offset + 1, count + 1)
        }
        return self.arena.commit(count)
    }
}
