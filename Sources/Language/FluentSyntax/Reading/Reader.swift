/// The parser that converts the bytes of a program to forms.
///
/// It continues after an error and collects all diagnostics. It uses an explicit stack instead of recursion. Forms
/// nested deeper than ``nestingLimit`` are reported and omitted, so that later passes can walk the tree recursively.
///
/// Source: docs/language/values.md, Syntax.
package struct Reader {
    /// The maximum nesting depth, inclusive.
    ///
    /// A quote counts as one level.
    package static let nestingLimit = 512

    package static func read(_ source: SourceFile) -> ReadResult {
        var reader = Reader(source: source)
        guard !reader.reportsBinary() else {
            return ReadResult(
                forms: [],
                diagnostics: reader.diagnostics.sorted(),
                comments: [],
                isBalanced: false
            )
        }
        reader.reportInvalidEncoding()
        reader.skipByteOrderMark()
        reader.readForms()
        reader.closeAtEnd()
        return ReadResult(
            forms: reader.frames[0].children,
            diagnostics: reader.diagnostics.sorted(),
            comments: reader.comments,
            isBalanced: reader.isBalanced
        )
    }

    let source: SourceFile
    let bytes: [UInt8]
    var position = 0
    var diagnostics = DiagnosticList()
    var isBalanced = true
    private var comments: [SourceRange] = []
    private var frames = [Frame(opening: .program, start: 0)]
    private var openCounts = [Int](repeating: 0, count: Opening.allCases.count)
    /// The number of unmatched closing brackets to ignore, because they are follow-on errors from a mismatch that was
    /// already reported.
    private var excusedCloserCount = 0
    private var exceededNesting = false
    private var isInUnterminatedText = false
    /// The first sign of a missing closing bracket in the current top-level form.
    private var suspicion: Suspicion?
    /// The start of the line that ``column(of:)`` last examined.
    ///
    /// `scannedEnd` is the offset up to which it has scanned.
    private var lineStart = 0
    private var scannedEnd = 0

    private init(source: SourceFile) {
        self.source = source
        self.bytes = source.bytes
    }

    private mutating func readForms() {
        while let byte = self.peek() {
            self.noteIndentation(of: byte)
            switch byte {
            case TextByte.space, TextByte.tab, TextByte.newline, TextByte.carriageReturn, TextByte.formFeed:
                self.position += 1
            case UInt8(ascii: ";"): self.skipComment()
            case UInt8(ascii: "("): self.open(.parenthesis)
            case UInt8(ascii: "["): self.open(.bracket)
            case UInt8(ascii: "{"): self.open(.brace)
            case UInt8(ascii: "'"): self.open(.quote)
            case UInt8(ascii: ")"): self.close(.parenthesis)
            case UInt8(ascii: "]"): self.close(.bracket)
            case UInt8(ascii: "}"): self.close(.brace)
            default: self.append(self.readAtom())
            }
        }
    }

    private mutating func skipComment() {
        let start = self.position
        while let byte = self.peek(), byte != TextByte.newline { self.position += 1 }
        var end = self.position
        if end > start, self.bytes[end - 1] == TextByte.carriageReturn { end -= 1 }
        self.comments.append(SourceRange(start: start, end: end))
    }

    // MARK: Brackets

    private mutating func open(_ opening: Opening) {
        let start = self.position
        self.position += 1
        if self.frames.count == 1 { self.suspicion = nil }
        var frame = Frame(opening: opening, start: start, column: self.column(of: start))
        frame.indentation = self.indentation
        frame.isLeftOut = self.frames.count > Self.nestingLimit
        if frame.isLeftOut { self.reportNesting(at: start) }
        self.frames.append(frame)
        self.openCounts[opening.rawValue] += 1
    }

    private mutating func reportNesting(at start: Int) {
        self.isBalanced = false
        guard !self.exceededNesting else { return }
        self.exceededNesting = true
        self.diagnostics.error(
            "nesting-limit",
            "forms are nested deeper than \(Self.nestingLimit) levels",
            help: "move the inner forms into separate functions",
            at: SourceRange(start: start, end: start + 1)
        )
    }

    private mutating func close(_ opening: Opening) {
        let closer = SourceRange(start: self.position, end: self.position + 1)
        self.position += 1
        self.dropUnfinishedQuotes(before: opening.closer)
        guard self.frames.count > 1, let top = self.frames.last else {
            return self.reportUnexpected(opening, at: closer)
        }
        guard top.opening != opening else { return self.finishFrame(end: closer.end) }
        self.reportMismatch(top, opening, at: closer)
        // If no open bracket matches this closing bracket, assume that it was meant to close the innermost one.
        guard self.openCounts[opening.rawValue] > 0 else { return self.finishFrame(end: closer.end) }
        while let top = self.frames.last, top.opening != opening {
            if top.opening != .quote { self.excusedCloserCount += 1 }
            self.finishFrame(end: closer.start)
        }
        self.finishFrame(end: closer.end)
    }

    private mutating func reportMismatch(_ top: Frame, _ opening: Opening, at closer: SourceRange) {
        self.isBalanced = false
        self.diagnostics.error(
            "unclosed-bracket",
            "expected \(top.opening.closer) to close the \(top.opening.text) at \(self.place(top.start)), "
                + "found \(opening.closer)",
            help: "add \(top.opening.closer) before it, or correct one of the two brackets",
            at: closer
        )
    }

    private mutating func reportUnexpected(_ opening: Opening, at closer: SourceRange) {
        self.isBalanced = false
        guard self.excusedCloserCount == 0 else {
            self.excusedCloserCount -= 1
            return
        }
        self.diagnostics.error(
            "unexpected-bracket",
            "unexpected \(opening.closer): there is no matching \(opening.text)",
            help: "remove it, or add the missing \(opening.text)",
            at: closer
        )
    }

    /// Closes the innermost frame and appends its form to the enclosing frame.
    private mutating func finishFrame(end: Int) {
        guard self.frames.count > 1, let frame = self.frames.popLast() else { return }
        self.openCounts[frame.opening.rawValue] -= 1
        self.append(self.node(of: frame, end: end))
    }

    private mutating func node(of frame: Frame, end: Int) -> SyntaxNode? {
        guard !frame.isLeftOut else { return nil }
        let range = SourceRange(start: frame.start, end: end)
        switch frame.opening {
        case .parenthesis: return SyntaxNode(.list(frame.children), range: range)
        case .bracket: return SyntaxNode(.vector(frame.children), range: range)
        case .brace: return SyntaxNode(.map(self.paired(frame.children, in: range)), range: range)
        case .quote, .program: return nil
        }
    }

    /// Returns the entries of a map literal.
    ///
    /// A final key without a value is reported and dropped.
    private mutating func paired(_ children: [SyntaxNode], in range: SourceRange) -> [SyntaxNode] {
        guard let last = children.last, !children.count.isMultiple(of: 2) else { return children }
        if self.isBalanced {
            self.diagnostics.error(
                "odd-map",
                "this map has a key without a value",
                help: "write a value after each key: {:name \"Ada\" :year 1815}",
                at: last.range
            )
        }
        return Array(children.dropLast())
    }

    /// Appends a form to the innermost open bracket, after applying any pending quotes.
    private mutating func append(_ form: SyntaxNode?) {
        var form = form
        while let top = self.frames.last, top.opening == .quote {
            self.frames.removeLast()
            self.openCounts[Opening.quote.rawValue] -= 1
            form = form.flatMap { inner in
                guard !top.isLeftOut else { return nil }
                return SyntaxNode(.quote(inner), range: SourceRange(start: top.start, end: inner.range.end))
            }
        }
        guard let form, let top = self.frames.indices.last, !self.frames[top].isLeftOut else { return }
        self.frames[top].children.append(form)
    }

    private mutating func dropUnfinishedQuotes(before found: String) {
        while let top = self.frames.last, top.opening == .quote {
            self.frames.removeLast()
            self.openCounts[Opening.quote.rawValue] -= 1
            self.diagnostics.error(
                "unfinished-quote",
                "expected a form after ', found \(found)",
                help: "write the quoted form right after it: 'name or '(1 2)",
                at: SourceRange(start: top.start, end: top.start + 1)
            )
        }
    }

    /// Reports the brackets that are open at the end of the file as one error, and closes them.
    private mutating func closeAtEnd() {
        if !self.isInUnterminatedText { self.dropUnfinishedQuotes(before: "the end of the file") }
        guard let innermost = self.frames.last, self.frames.count > 1 else { return }
        self.isBalanced = false
        if !self.isInUnterminatedText { self.reportUnclosed(innermost) }
        while self.frames.count > 1 { self.finishFrame(end: self.bytes.count) }
    }

    private mutating func reportUnclosed(_ innermost: Frame) {
        if let suspicion = self.suspicion, !suspicion.isVague { return self.reportUnclosed(suspicion, innermost) }
        let others = self.frames.count - 2
        var help = "add \(innermost.opening.closer)"
        if let suspicion = self.suspicion {
            help +=
                " at the end, or before the form at \(self.place(suspicion.place)) if that form is not meant to be "
                + "nested"
        } else if others > 0 {
            help += "; the outermost open \(self.frames[1].opening.text) is at \(self.place(self.frames[1].start))"
        }
        let around = others == 0 ? "is" : "and \(others) more around it are"
        self.diagnostics.error(
            "unclosed-bracket",
            "this \(innermost.opening.text) \(around) never closed",
            help: help,
            at: SourceRange(start: innermost.start, end: innermost.start + 1)
        )
    }

    /// Reports the bracket that appears to be unclosed, judging by the indentation.
    private mutating func reportUnclosed(_ suspicion: Suspicion, _ innermost: Frame) {
        let bracket = suspicion.opening.text
        let isOpen = self.frames.contains { $0.start == suspicion.start && $0.opening != .program }
        let found =
            "the \(innermost.opening.text) at \(self.place(innermost.start)) is still open at the end of the file"
        self.diagnostics.error(
            "unclosed-bracket",
            isOpen ? "this \(bracket) is never closed" : "this \(bracket) is probably not closed: \(found)",
            help: "add \(suspicion.opening.closer), probably before the form at \(self.place(suspicion.place))",
            at: SourceRange(start: suspicion.start, end: suspicion.start + 1)
        )
    }

    // MARK: Indentation

    /// Uses indentation to guess which bracket is unclosed.
    ///
    /// Strong evidence is a form that starts a line and is indented no further than the line on which its enclosing
    /// bracket was opened. Until such a form is found, the first form that starts no further right than the bracket
    /// itself serves as weak evidence. Weak evidence is meaningful if arguments are aligned with their form, but not if
    /// each level has a fixed indent.
    private mutating func noteIndentation(of byte: UInt8) {
        guard self.suspicion?.isVague != false, self.frames.count > 1, let top = self.frames.last,
            top.opening != .quote
        else { return }
        guard !TextByte.isWhitespace(byte), byte != UInt8(ascii: ";"), !Opening.closers.contains(byte) else { return }
        let column = self.column(of: self.position)
        guard column <= top.column, self.isFirstOnLine(self.position) else { return }
        let isVague = column > top.indentation || (column == 0 && byte != UInt8(ascii: "("))
        guard !isVague || self.suspicion == nil else { return }
        self.suspicion = Suspicion(opening: top.opening, start: top.start, place: self.position, isVague: isVague)
    }

    /// The indentation of the line that ``column(of:)`` last examined.
    private var indentation: Int {
        self.bytes[self.lineStart...].prefix { $0 == TextByte.space || $0 == TextByte.tab }.count
    }

    /// Returns the column of `offset` in bytes.
    ///
    /// Offsets must not decrease between calls.
    private mutating func column(of offset: Int) -> Int {
        while self.scannedEnd < offset {
            if self.bytes[self.scannedEnd] == TextByte.newline { self.lineStart = self.scannedEnd + 1 }
            self.scannedEnd += 1
        }
        return offset - self.lineStart
    }

    private func isFirstOnLine(_ offset: Int) -> Bool {
        self.bytes[self.lineStart..<offset].allSatisfy(TextByte.isWhitespace)
    }

    // MARK: Positions

    func peek(_ distance: Int = 0) -> UInt8? {
        let index = self.position + distance
        return index < self.bytes.count ? self.bytes[index] : nil
    }

    /// Returns `line:column` for use in messages.
    func place(_ offset: Int) -> String {
        let location = self.source.location(of: offset)
        return "\(location.line):\(location.column)"
    }

    /// Records an unterminated string or regular expression.
    ///
    /// The literal extends to the end of the file, so unclosed brackets are not reported.
    mutating func noteUnterminatedText() {
        self.isInUnterminatedText = true
        self.isBalanced = false
    }
}

extension Reader {
    /// An open bracket, or a quote whose form has not been read yet.
    private struct Frame {
        let opening: Opening
        let start: Int
        var column = 0

        /// The indentation of the line that contains the bracket.
        var indentation = 0
        var children: [SyntaxNode] = []
        /// Whether the form is omitted because it exceeds the nesting limit.
        var isLeftOut = false
    }

    /// A bracket that is probably unclosed, because a form inside it starts a new line without being indented further.
    private struct Suspicion {
        let opening: Opening
        let start: Int
        /// The offset of the form whose indentation suggests that the bracket is unclosed.
        let place: Int

        /// Whether the evidence is weak because it depends on the indentation style.
        let isVague: Bool
    }

    private enum Opening: Int, CaseIterable {
        static let closers = [UInt8(ascii: ")"), UInt8(ascii: "]"), UInt8(ascii: "}")]

        case program
        case parenthesis
        case bracket
        case brace
        case quote

        var text: String {
            switch self {
            case .program: ""
            case .parenthesis: "("
            case .bracket: "["
            case .brace: "{"
            case .quote: "'"
            }
        }

        var closer: String {
            switch self {
            case .program, .quote: ""
            case .parenthesis: ")"
            case .bracket: "]"
            case .brace: "}"
            }
        }
    }
}
