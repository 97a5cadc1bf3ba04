internal import Columns

/// A compiled format string of `format` or `printf`.
///
/// Isolation: one thread.
final class TextTemplate {
    enum Syntax {
        /// PostgreSQL's `format`, with `%s`, `%I` and `%L`.
        case postgres
        /// DuckDB's `format`, with `{}`.
        case braces
        case printf
    }

    /// A placeholder, with the literal text before it.
    struct Placeholder {
        var prefix: [UInt8] = []
        var argument = 0
        var conversion: Unicode.Scalar?
        var alignment: Unicode.Scalar?
        var fill: UInt8 = 32
        /// The byte that precedes a number that is not negative.
        var sign: UInt8?
        var separator: UInt8?
        var showsBase = false
        var width = 0
        var widthArgument: Int?
        var precision: Int?
        var precisionArgument: Int?

        /// Whether the placeholder has no width, precision, sign, separator or conversion, as `{}` and `%s` do.
        var isBare: Bool {
            self.width == 0 && self.widthArgument == nil && self.precision == nil && self.precisionArgument == nil
                && self.sign == nil && self.separator == nil && !self.showsBase && self.conversion ?? "s" == "s"
        }
    }

    /// The maximum width and precision.
    static let widthLimit = 1_000_000

    let syntax: Syntax
    private(set) var placeholders: [Placeholder] = []
    private(set) var suffix: [UInt8] = []
    private var lastArgument = 0
    var scratch = TextWriter()

    /// Compiles the format string of `format`, which has PostgreSQL's syntax unless only DuckDB's makes sense.
    static func format(_ text: Bytes) throws(QueryError) -> TextTemplate {
        if let template = try? TextTemplate(text, .postgres), !template.placeholders.isEmpty { return template }
        return try TextTemplate(text, text.find(Bytes("{")) == nil ? .postgres : .braces)
    }

    init(_ text: Bytes, _ syntax: Syntax) throws(QueryError) {
        self.syntax = syntax
        var cursor = TextCursor(text)
        let opening: Unicode.Scalar = syntax == .braces ? "{" : "%"
        while !cursor.isAtEnd {
            let (byte, rest) = (cursor.next, cursor.rest)
            cursor.offset += 1
            guard Unicode.Scalar(byte) == opening, !cursor.take(opening) else {
                if syntax == .braces, Unicode.Scalar(byte) == "}" { _ = cursor.take("}") }
                self.suffix.append(byte)
                continue
            }
            guard var placeholder = syntax == .braces ? self.braced(&cursor) : self.percent(&cursor),
                placeholder.argument > 0
            else {
                let help = syntax == .postgres ? "use %s, %I, %L or %%, or use printf for numbers" : ""
                throw QueryError(
                    FunctionCall.invalidOptionCode,
                    "the placeholder at \(rest.quoted) is not valid",
                    help: help
                )
            }
            placeholder.prefix = exchange(&self.suffix, with: [])
            self.placeholders.append(placeholder)
        }
    }

    private func argument(_ position: Int?) -> Int {
        self.lastArgument = position ?? self.lastArgument + 1
        return self.lastArgument
    }

    private func percent(_ cursor: inout TextCursor) -> Placeholder? {
        var result = Placeholder(alignment: ">")
        let position = cursor.takePosition()
        while let flag = cursor.take(anyOf: self.syntax == .postgres ? "-" : "-+ #0,_'") {
            switch flag {
            case "-": (result.alignment, result.fill) = ("<", 32)
            case "0": if result.alignment != "<" { (result.alignment, result.fill) = ("=", 48) }
            case "+", " ": result.sign = max(result.sign ?? 0, UInt8(ascii: flag))
            case "#": result.showsBase = true
            default: result.separator = UInt8(ascii: flag)
            }
        }
        if cursor.take("*") { result.widthArgument = self.argument(cursor.takePosition()) }
        result.width = cursor.takeCount() ?? 0
        if self.syntax == .printf {
            if cursor.take(".") {
                if cursor.take("*") { result.precisionArgument = self.argument(cursor.takePosition()) }
                result.precision = cursor.takeCount() ?? 0
            }
            while cursor.take(anyOf: "hlLjzt") != nil {}
        }
        result.argument = self.argument(position)
        result.conversion = cursor.take(anyOf: self.syntax == .postgres ? "sIL" : "sdiuxXobceEfFgG")
        return result.conversion == nil ? nil : result
    }

    private func braced(_ cursor: inout TextCursor) -> Placeholder? {
        var result = Placeholder(argument: self.argument(cursor.takeCount().map { $0 + 1 }))
        guard cursor.take(":") else { return cursor.take("}") ? result : nil }
        if cursor.rest.count > 1, cursor.next != 125, "<>^=".utf8.contains(cursor.rest[1]) {
            result.fill = cursor.next
            cursor.offset += 1
        }
        result.alignment = cursor.take(anyOf: "<>^=")
        if !cursor.take("-") { result.sign = cursor.take(anyOf: "+ ").map(UInt8.init(ascii:)) }
        result.showsBase = cursor.take("#")
        if cursor.take("0") { (result.alignment, result.fill) = (result.alignment ?? "=", 48) }
        if cursor.take(word: "{}") { result.widthArgument = self.argument(nil) }
        result.width = cursor.takeCount() ?? 0
        let separators: StaticString = cursor.take("t") ? ",_'. " : ",_'"
        result.separator = cursor.take(anyOf: separators).map(UInt8.init(ascii:))
        if cursor.take(word: ".{}") { result.precisionArgument = self.argument(nil) }
        if cursor.take(".") { result.precision = cursor.takeCount() }
        result.conversion = cursor.take(anyOf: "sdxXobceEfFgG")
        return cursor.take("}") ? result : nil
    }
}

extension TextCursor {
    fileprivate mutating func take(anyOf characters: StaticString) -> Unicode.Scalar? {
        let (known, next) = (Bytes(characters), self.next)
        guard (0..<known.count).contains(where: { known[$0] == next }) else { return nil }
        self.offset += 1
        return Unicode.Scalar(next)
    }

    fileprivate mutating func takeCount() -> Int? { self.takeNumber(limit: 18).map { Int($0) } }

    /// Consumes the position of an argument, such as `2$`.
    fileprivate mutating func takePosition() -> Int? {
        var ahead = self
        guard let position = ahead.takeCount(), ahead.take("$") else { return nil }
        self = ahead
        return position
    }
}
