package import JobPlan

/// The special characters of a CSV file.
package struct CSVSyntax: Hashable, Sendable {
    package var separator = CSVDialect.standardSeparator

    /// The line terminator: a newline, or a carriage return if the file has no newlines.
    package var lineEnd = UInt8(ascii: "\n")

    /// The escape character, or 0 if there is none.
    package var escape: UInt8 = 0

    /// The comment character, or 0 if there is none.
    package var comment: UInt8 = 0

    /// Whether a quote can enclose a field.
    package var hasQuotes = true

    /// Whether each quoted field is checked for embedded lines that look like separate records, which indicates a stray
    /// quote.
    ///
    /// This is useful for tab-separated and pipe-separated files, which often do not use quoting.
    package var distrustsQuotes = false

    /// Whether the apostrophe before a spreadsheet formula is removed.
    var escapesFormulas = false

    package init() {}

    /// Creates the syntax from the program's options, using defaults for any that are omitted.
    init(_ dialect: CSVDialect) {
        self.separator = dialect.separator ?? CSVDialect.standardSeparator
        self.comment = dialect.comment ?? 0
        self.hasQuotes = dialect.quotes != false
        self.escapesFormulas = dialect.escapesFormulas
        if let escape = dialect.escape, escape != CSVDialect.quote { self.escape = escape }
    }
}

/// A field of a record, with offsets relative to the record's first byte.
package struct CSVField {
    /// The start of the field's text, excluding quotes.
    package let start: Int32
    package var end: Int32

    /// Whether the text has doubled or escaped quotes.
    package let isEscaped: Bool
    package let isQuoted: Bool
}

/// The fields of one record.
@safe
package struct CSVFieldList: ~Copyable {
    package private(set) var count = 0
    private var capacity = 64
    private var memory: UnsafeMutablePointer<CSVField>

    package init() {
        unsafe self.memory = .allocate(capacity: self.capacity)
    }

    deinit {
        unsafe self.memory.deallocate()
    }

    @inline(__always)
    package subscript(index: Int) -> CSVField { unsafe self.memory[index] }

    @inline(__always)
    package mutating func removeAll() { self.count = 0 }

    @inline(__always)
    mutating func append(_ field: CSVField) {
        if self.count == self.capacity { self.grow() }
        unsafe (self.memory + self.count).initialize(to: field)
        self.count &+= 1
    }

    /// Trims the last field to the end of the record, because a trailing carriage return may be part of the line
    /// terminator.
    @inline(__always)
    package mutating func endLast(at end: Int) {
        let last = self.count &- 1
        guard last >= 0, unsafe Int(self.memory[last].end) > end else { return }
        unsafe self.memory[last].end = max(Int32(truncatingIfNeeded: end), self.memory[last].start)
    }

    private mutating func grow() {
        let larger = UnsafeMutablePointer<CSVField>.allocate(capacity: self.capacity * 2)
        unsafe larger.moveInitialize(from: self.memory, count: self.count)
        unsafe self.memory.deallocate()
        unsafe self.memory = larger
        self.capacity *= 2
    }
}

extension CSVDialect {
    /// The quote character.
    ///
    /// It is declared in this module so that the scanner can inline it.
    package static let quote = UInt8(ascii: "\"")
}
