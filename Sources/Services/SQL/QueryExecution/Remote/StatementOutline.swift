package import Columns
internal import FluentSyntax
internal import TableKit

/// The properties of a statement that can be determined from its words, without a catalog.
package struct StatementOutline {
    package let bytes: [UInt8]

    /// The words outside parentheses in lower case, with their offsets.
    private var words: [(text: String, offset: Int)] = []

    /// Whether the statement mentions a table of PostgreSQL's system catalog.
    private var readsSystemTable = false

    /// The relative paths that the statement seems to read or write.
    package private(set) var relativePaths: [String] = []

    private static let modifiers: Set = ["or", "replace", "temp", "temporary", "if", "not", "exists"]

    package init(_ bytes: [UInt8]) {
        self.bytes = bytes
        var (scanner, depth, previous) = (LenientScanner(bytes: bytes), 0, "")
        while let token = scanner.next() {
            let text = String(decoding: bytes[token.range], as: UTF8.self)
            let isSource = previous == "from" || previous == "join"
            switch token.kind {
            case .open: depth += 1
            case .close: depth -= 1
            case .word:
                previous = text.lowercased()
                if depth == 0 { self.words.append((previous, token.range.lowerBound)) }
                if isSource, ["pg_", "information_schema."].contains(where: previous.hasPrefix) {
                    self.readsSystemTable = true
                }
            case .string:
                let isOption = self.verb == "copy" && previous == "to" || self.verb == "create" && previous == "path"
                let isPath = isSource && text.contains(".") || isOption || previous.hasPrefix("read_")
                if isPath, !text.hasPrefix("/"), !text.contains("://") { self.relativePaths.append(text) }
                previous = ""
            default: break
            }
        }
    }

    package var verb: String { self.words.first?.text ?? "" }

    /// The words after the verb, such as `table` and the table's name.
    private var operands: [String] { self.words.dropFirst().map(\.text).filter { !Self.modifiers.contains($0) } }

    private var target: String { self.operands.dropFirst().first ?? "" }
    var createdTable: String? { self.verb == "create" && self.operands.first == "table" ? self.target : nil }

    /// The name of the object that the statement creates, without its schema.
    var createdName: String? { self.verb == "create" ? self.target.split(separator: ".").last.map { String($0) } : nil }
    private var isSetting: Bool { ["set", "reset", "use"].contains(self.verb) }
    private var fillsTable: Bool { self.operands.first == "table" && self.operands.contains("as") }

    package var isInspectionOrSetting: Bool {
        self.isSetting || ["show", "describe", "desc"].contains(self.verb)
            || self.verb == "explain" && !self.operands.contains { ["insert", "copy", "create", "into"].contains($0) }
    }

    /// Whether the statement neither prints nor writes rows.
    package var isDeclaration: Bool {
        self.isSetting || self.verb == "drop" || self.verb == "create" && !self.fillsTable
    }

    /// Whether the statement declares an in-memory table or a relative path, neither of which can be stored.
    package var isLocalOnly: Bool {
        !self.relativePaths.isEmpty
            || self.verb == "create" && self.operands.first == "table" && !self.operands.contains("with")
    }

    /// Whether the statement replaces a view that is not temporary.
    package var replacesView: Bool {
        let start: [String] = self.words.prefix(4).map(\.text)
        return start.starts(with: ["create", "or", "replace"]) && ["view", "materialized"].contains(start.last)
    }

    /// Whether the statement can change the meaning of the definitions after it, without being one.
    package var separatesDefinitions: Bool { self.isSetting || ["drop", "alter"].contains(self.verb) }

    /// The name of the setting that the statement changes, and whether it is switched on.
    var flag: (name: String, isOn: Bool)? {
        guard self.isSetting, let start = self.words.first?.offset else { return nil }
        let text: String = String(decoding: self.bytes[start...], as: UTF8.self).lowercased()
        let parts: [String] = text.split { !$0.isLetter && !$0.isNumber && $0 != "_" }.dropFirst().map { String($0) }
            .filter { $0 != "to" && $0 != "session" }
        return parts.first.map { ($0, parts.count > 1 && TableOptions.flags[parts[1]] == true) }
    }

    package var listsCatalog: Bool { self.verb == "show" || self.readsSystemTable }

    /// Whether the statement concerns a kind of object that only the stored catalog has.
    package var needsStoredCatalog: Bool {
        self.verb == "subscribe" || self.verb == "alter" && self.operands.first == "table"
            || ["create", "drop", "alter", "refresh", "show"].contains(self.verb)
                && ["materialized", "secret", "secrets", "create"].contains(self.operands.first)
    }

    /// The offset at which inserting `TEMP` makes the definition temporary, if there is one.
    package var temporaryOffset: Int? {
        guard self.verb == "create",
            let noun = self.words.dropFirst().first(where: { !["or", "replace"].contains($0.text) })
        else { return nil }
        return ["table", "view", "recursive", "function"].contains(noun.text) ? noun.offset : nil
    }

    package func drops(targetOf other: StatementOutline) -> Bool {
        self.verb == "drop" && !other.isSetting && self.operands.dropFirst().contains(other.target)
    }

    /// Whether the statement changes its session or an external table.
    package var hasEffect: Bool {
        self.isSetting || ["create", "copy"].contains(self.verb) || self.operands.contains("into")
    }

    /// Returns whether the statement changed only its own session, so that it can be repeated in another one.
    package func isRepeatable(after session: QuerySession) -> Bool {
        if self.verb == "insert" || self.fillsTable { return session.tables[self.target] != nil }
        return self.verb != "copy" && !self.operands.contains("into")
            && !["schema", "database"].contains(self.operands.first)
    }
}

extension QueryText {
    /// Renders an error that a node has reported for this text.
    package func remoteFailure(_ error: QueryError, at offset: Int, isRefusal: Bool) -> QueryFailure {
        self.failure(error, at: offset, isRefusal: isRefusal)
    }
}

extension QueryFailure {
    package init(withoutPlace message: String) {
        self.init(text: "error: " + message, diagnostic: nil, isRefusal: false)
    }
}
