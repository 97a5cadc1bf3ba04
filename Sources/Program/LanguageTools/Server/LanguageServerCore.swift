internal import Columns
package import FluentSyntax
internal import RecordCodecs
internal import WireFormat

/// The checks of a language server that read files or need the connectors.
package protocol DocumentChecking {
    /// Returns the diagnostics, and the text to which they refer: the document, its bundle or an imported file.
    func check(_ document: SourceFile, in language: ProgramLanguage) -> (source: SourceFile, diagnostics: [Diagnostic])

    /// Returns the names that the document may use, in addition to its own words and the topics of the help.
    func names(for document: SourceFile, in language: ProgramLanguage) -> [String]
}

/// The state machine of the Language Server Protocol, which takes bytes from an editor and returns bytes for it.
package struct LanguageServerCore {
    /// The maximum size of one document, which is that of a program.
    private static let programBytesLimit = 16 << 20

    /// The code of a diagnostic that only reports where a check has stopped.
    package static let uncheckedCode = "not-checked"

    /// The maximum number of open documents and their total size, beyond which a document is refused.
    private static let documentLimit = 1_000
    private static let documentBytesLimit = 64 << 20

    private enum Phase {
        case new, running, shutDown
    }

    /// The exit code, once the editor has asked the server to exit.
    package private(set) var exitCode: Int32?

    private let checker: any DocumentChecking
    private let version: String
    private var frames = MessageFrames()
    private var phase = Phase.new
    private var documents: [String: TextDocument] = [:]

    /// The documents whose diagnostics are out of date.
    private var changed: Set<String> = []

    /// The documents that may have a change that the server could not read.
    private var outdated: Set<String> = []

    package init(checker: any DocumentChecking, version: String) { (self.checker, self.version) = (checker, version) }

    /// Processes any part of the input, and returns the responses and notifications.
    ///
    /// A document is checked once for all the changes in `bytes`, so that a slow check does not accumulate work.
    package mutating func receive(_ bytes: [UInt8]) -> [UInt8] {
        var output: [JSONValue] = []
        for frame in self.frames.receive(bytes) where self.exitCode == nil {
            do throws(ProtocolError) {
                if let reply = try self.reply(to: frame.get()) { output.append(reply) }
            } catch {
                // The message may have been a change of any document, and formatting its old text would undo that.
                self.outdated = Set(self.documents.keys)
                output.append(Self.response(to: .null, error))
            }
        }
        for uri in exchange(&self.changed, with: []).sorted() where self.phase == .running {
            let diagnostics = self.documents[uri]?.diagnostics(by: self.checker) ?? []
            let parameters = JSONValue(["uri": .string(uri), "diagnostics": .array(diagnostics)])
            output.append(Self.notification("textDocument/publishDiagnostics", parameters))
        }
        return output.flatMap(MessageFrames.frame)
    }

    private mutating func reply(to body: [UInt8]) throws(ProtocolError) -> JSONValue? {
        let message: JSONValue
        do { message = try JSONValue(parsing: body) } catch {
            let reason = error.message.split(separator: ": ").last ?? ""
            throw ProtocolError(.parse, "cannot parse a message: \(reason)")
        }
        let (id, parameters) = (message[member: "id"], message[member: "params"] ?? .null)
        guard id == nil || id?.stringValue != nil || id?.integerValue != nil else {
            throw ProtocolError(.invalidRequest, "the id of a request must be an integer or a string")
        }
        guard let method = message[member: "method"]?.stringValue else {
            return Self.response(to: id ?? .null, ProtocolError(.invalidRequest, "a request needs a method"))
        }
        do throws(ProtocolError) {
            guard let id else {
                try self.handle(notification: method, parameters)
                return nil
            }
            return JSONValue(["jsonrpc": .string("2.0"), "id": id, "result": try self.result(of: method, parameters)])
        } catch {
            if let id { return Self.response(to: id, error) }
            // A notification cannot have a response.
            let entry = JSONValue(["type": .integer(1), "message": .string("\(method): \(error.message)")])
            return Self.notification("window/logMessage", entry)
        }
    }

    private mutating func result(of method: String, _ parameters: JSONValue) throws(ProtocolError) -> JSONValue {
        switch (self.phase, method) {
        case (.new, "initialize"):
            self.phase = .running
            return self.description
        case (.new, _): throw ProtocolError(.notInitialized, "the first request must be initialize")
        case (.shutDown, _): throw ProtocolError(.invalidRequest, "the server has shut down")
        case (_, "initialize"): throw ProtocolError(.invalidRequest, "the server is already initialized")
        case (_, "shutdown"):
            self.phase = .shutDown
            return .null
        case (_, "textDocument/formatting"):
            let document: TextDocument = try self.document(in: parameters)
            return self.outdated.contains(try Self.uri(in: parameters)) ? .array([]) : document.formatting
        case (_, "textDocument/hover"):
            let document = try self.document(in: parameters)
            return document.hover(at: try document.offset(of: parameters[member: "position"]))
        case (_, "textDocument/completion"):
            let document = try self.document(in: parameters)
            return document.completion(at: try document.offset(of: parameters[member: "position"]), by: self.checker)
        default: throw ProtocolError(.unknownMethod, "the method \(method) is not supported")
        }
    }

    private mutating func handle(notification method: String, _ parameters: JSONValue) throws(ProtocolError) {
        if method == "exit" { self.exitCode = self.phase == .shutDown ? 0 : 1 }
        guard self.phase == .running else { return }
        switch method {
        case "textDocument/didOpen":
            let (uri, item) = (try Self.uri(in: parameters), parameters[member: "textDocument"])
            let isSQL = uri.lowercased().hasSuffix(".sql") || item?[member: "languageId"]?.stringValue == "sql"
            try self.store(try Self.text(in: item), as: uri, isSQL ? .sql : .fluent)
        case "textDocument/didChange":
            let language = try self.document(in: parameters).language
            self.outdated.insert(try Self.uri(in: parameters))
            guard let changes = parameters[member: "contentChanges"]?.arrayElements,
                changes.allSatisfy({ ($0[member: "range"] ?? .null) == .null })
            else { throw ProtocolError(.invalidParameters, "contentChanges must list whole texts without ranges") }
            try self.store(try Self.text(in: changes.last), as: try Self.uri(in: parameters), language)
        // The other documents may import the saved one.
        case "textDocument/didSave": self.changed.formUnion(self.documents.keys)
        case "textDocument/didClose":
            let uri = try Self.uri(in: parameters)
            self.outdated.remove(uri)
            if self.documents.removeValue(forKey: uri) != nil { self.changed.insert(uri) }
        default: break
        }
    }

    private mutating func store(_ bytes: [UInt8], as uri: String, _ language: ProgramLanguage) throws(ProtocolError) {
        // A refused change closes the document, because formatting its old text would undo the user's edits.
        self.outdated.remove(uri)
        if self.documents.removeValue(forKey: uri) != nil { self.changed.insert(uri) }
        guard bytes.count <= Self.programBytesLimit else {
            let limit = "\(Self.programBytesLimit >> 20) MiB"
            throw ProtocolError(.invalidParameters, "\(uri) is not checked, because a program has at most \(limit)")
        }
        let total = self.documents.reduce(bytes.count + uri.utf8.count) {
            $0 + $1.key.utf8.count + $1.value.bytes.count
        }
        guard self.documents.count < Self.documentLimit, total <= Self.documentBytesLimit else {
            let limits = "\(Self.documentLimit) documents with \(Self.documentBytesLimit >> 20) MiB"
            throw ProtocolError(.invalidParameters, "at most \(limits) can be open; close some, and reopen this one")
        }
        self.documents[uri] = TextDocument(uri: uri, language: language, bytes: bytes)
        self.changed.insert(uri)
    }

    private func document(in parameters: JSONValue) throws(ProtocolError) -> TextDocument {
        let uri = try Self.uri(in: parameters)
        guard let document = self.documents[uri] else { throw ProtocolError(.invalidParameters, "\(uri) is not open") }
        return document
    }

    private static func uri(in parameters: JSONValue) throws(ProtocolError) -> String {
        guard let uri = parameters[member: "textDocument"]?[member: "uri"]?.stringValue else {
            throw ProtocolError(.invalidParameters, "textDocument.uri must be a string")
        }
        return uri
    }

    private static func text(in item: JSONValue?) throws(ProtocolError) -> [UInt8] {
        guard let text = item?[member: "text"]?.stringValue else {
            throw ProtocolError(.invalidParameters, "the text of a document must be a string")
        }
        return Array(text.utf8)
    }

    private var description: JSONValue {
        let yes = JSONValue.boolean(true)
        let capabilities = JSONValue([
            // The editor sends the whole text with each change.
            "textDocumentSync": JSONValue(["openClose": yes, "change": .integer(1), "save": yes]),
            "completionProvider": .object([]), "hoverProvider": yes, "documentFormattingProvider": yes,
        ])
        let server = JSONValue(["name": .string("weir"), "version": .string(self.version)])
        return JSONValue(["capabilities": capabilities, "serverInfo": server])
    }

    private static func response(to id: JSONValue, _ error: ProtocolError) -> JSONValue {
        let problem = JSONValue(["code": .integer(error.code.rawValue), "message": .string(error.message)])
        return JSONValue(["jsonrpc": .string("2.0"), "id": id, "error": problem])
    }

    private static func notification(_ method: String, _ parameters: JSONValue) -> JSONValue {
        JSONValue(["jsonrpc": .string("2.0"), "method": .string(method), "params": parameters])
    }
}
