internal import Columns
internal import SQLSyntax

extension SQLParser {
    /// Parses the rest of `COPY … TO STDOUT`, or returns nil if the statement names a file.
    func copyToClient() throws(QueryError) -> SessionStatement? {
        let query: EmbeddedQuery
        if let enclosed = try self.enclosed() {
            query = enclosed
        } else {
            let start = self.start
            repeat { self.advance() } while self.accept(".")
            let table = Array(" FROM ".utf8) + self.bytes[self.range(from: start)]
            let columns = try self.enclosed()?.text ?? Array("*".utf8)
            query = EmbeddedQuery(text: Array("SELECT ".utf8) + columns + table, offset: nil)
        }
        if self.isAt("from", "stdin") {
            throw self.unsupported("COPY FROM STDIN", "declare the file with CREATE TABLE … WITH (path = '…')")
        }
        // PHP sends STDIN, which PostgreSQL treats as a synonym.
        guard self.accept("to", "stdout") || self.accept("to", "stdin") else { return nil }
        self.accept("with")
        var written: [(name: String, values: [String])] = []
        if self.isAt("(") {
            written = try self.parenthesised(self.copyOption)
        } else {
            while self.current.kind == .word { written.append(try self.unenclosedCopyOption()) }
        }
        guard Set(written.map(\.name)).count == written.count else {
            throw QueryError(state: .syntax, "an option of COPY is given twice")
        }
        return .copy(query, try CopyOptions(Dictionary(uniqueKeysWithValues: written)))
    }

    private func copyOption() throws(QueryError) -> (name: String, values: [String]) {
        let name = try self.identifier()
        if self.isAt("(") { return (name, try self.parenthesised(self.identifier)) }
        return (name, [self.isAt(anyOf: [",", ")"]) ? "true" : self.advance().text])
    }

    private func unenclosedCopyOption() throws(QueryError) -> (name: String, values: [String]) {
        if self.isAt(anyOf: ["csv", "binary"]) { return ("format", [self.advance().text]) }
        if self.accept("header") { return ("header", ["true"]) }
        if self.accept("force", "quote") {
            return ("force_quote", self.accept("*") ? ["*"] : try self.list(self.identifier))
        }
        let name = self.advance().text
        self.accept("as")
        guard self.current.kind == .string else { throw self.unexpected("a string") }
        return (name, [self.advance().text])
    }
}

extension CopyOptions {
    fileprivate init(_ written: [String: [String]]) throws(QueryError) {
        var rest = written
        func take(_ name: String) -> String? { rest.removeValue(forKey: name)?.joined(separator: ",") }
        func invalid(_ reason: String) -> QueryError { QueryError(state: .invalidValue, "in COPY, \(reason)") }
        func character(_ name: String, or standard: UInt8) throws(QueryError) -> UInt8 {
            guard let text = take(name) else { return standard }
            guard text.utf8.count == 1, let byte = text.utf8.first, byte != 10, byte != 13 else {
                throw invalid("\(name.uppercased()) must be one ASCII character other than a line break")
            }
            return byte
        }
        guard let format = Format(rawValue: take("format")?.lowercased() ?? "text") else {
            throw invalid("the format of STDOUT must be text, csv or binary")
        }
        self.init(format: format)
        if let encoding = take("encoding") { _ = try SettingDefinition.encoding(encoding) }
        if format == .csv {
            self.quote = try character("quote", or: self.quote)
            self.escape = try character("escape", or: self.quote)
            self.quoted = rest.removeValue(forKey: "force_quote") ?? []
        }
        if format != .binary {
            guard let hasHeader = SettingDefinition.flag(take("header") ?? "off") else {
                throw invalid("HEADER must be true or false")
            }
            let null = Array((take("null") ?? (format == .csv ? "" : "\\N")).utf8)
            (self.hasHeader, self.null) = (hasHeader, Buffer(copying: null))
            self.delimiter = try character("delimiter", or: format == .csv ? UInt8(ascii: ",") : self.delimiter)
            let reserved = format == .csv ? [self.quote] : Array("\\.abcdefghijklmnopqrstuvwxyz0123456789".utf8)
            let special = [10, 13, self.delimiter] + (format == .csv ? [self.quote] : [])
            guard !reserved.contains(self.delimiter), !null.contains(where: special.contains) else {
                throw invalid("this DELIMITER or NULL would make the output ambiguous")
            }
            guard null.count <= ProtocolLimits.settingBytes else { throw invalid("NULL is too long") }
        }
        if let name = rest.keys.min() {
            throw QueryError(state: .syntax, "COPY has no option \(name.uppercased()) in the format \(format)")
        }
    }
}
