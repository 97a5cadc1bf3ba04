internal import Encodings
internal import FluentSyntax
internal import PathCalls
internal import Platform
package import PythonProtocol
internal import WireFormat

/// A Python function or class, with the files that define it.
package struct PythonCode: Hashable, Sendable {
    /// The limits of the files that travel with one definition.
    private static let bytesLimit: Int = 512 << 10
    private static let fileLimit: Int = 256

    /// The name, as in `enrich.py:browser` or `package.module:name`.
    package let target: String

    /// The texts by their paths, as a JSON object in base64, or nothing for an installed module.
    package let files: String

    /// The code that needs only Weir's own package.
    package static let none = PythonCode(target: "", files: "")

    private init(target: String, files: String) { (self.target, self.files) = (target, files) }

    /// Resolves a target, whose file is read from the working directory unless the program has embedded it.
    package init(_ target: String, embedded: String?) throws(PythonFailure) {
        guard let (place, _) = EmbeddedFiles.parts(of: target) else {
            let help: String = "write 'file.py:name', or 'module:name' for an installed module"
            throw PythonFailure(.invalid, "'\(target.prefix(100))' does not name a function or a class", help: help)
        }
        self.target = target
        if let embedded {
            self.files = String(embedded.trimmingPrefix(EmbeddedFiles.marker))
        } else if !place.hasSuffix(".py") {
            self.files = ""
        } else if PythonInterpreter.node != nil {
            let help: String =
                "write its path as a constant, relative to the program, and send the program with weir submit or weir "
                + "sql; or install the code on every node, and write 'module:name'"
            throw PythonFailure(.invalid, "the file '\(place)' was not sent with the program", help: help)
        } else {
            self.files = try Self.files(at: place)
        }
    }

    /// Creates the code of a function that a SQL statement contains as text.
    package init(text: String, defining name: String) {
        self.init(target: "function.py:\(name)", files: Self.encoded(["function.py": text]))
    }

    /// Reads a file, and the modules and packages in its folder that it imports, directly or not.
    package static func files(at path: String) throws(PythonFailure) -> String {
        let name = String(path.split(separator: "/").last ?? "")
        let folder = String(path.dropLast(name.count))
        var (texts, pending, byteCount): ([String: String], [String], Int) = ([:], [name], 0)
        // A folder without __init__.py is a package only if a statement names it.
        var (plainFolders, words): (Set<String>, Set<String>) = ([], [])
        while let file = pending.popLast() {
            guard texts[file] == nil else { continue }
            let text: String = try self.read(folder + file)
            texts[file] = text
            byteCount += text.utf8.count
            guard byteCount <= self.bytesLimit, texts.count <= self.fileLimit else { throw self.tooLarge(path) }
            let statements: [(keyword: Substring, rest: Substring)] = self.imports(in: text)
            words.formUnion(statements.flatMap { $0.rest.split { !self.isOfName($0) } }.map(String.init))
            for module in self.firstNames(in: statements) {
                if PathCalls.isRegularFile("\(folder)\(module).py") {
                    pending.append("\(module).py")
                    guard PathCalls.isRegularFile("\(folder)\(module)/__init__.py") else { continue }
                }
                guard texts["\(module)/__init__.py"] == nil else { continue }
                pending += self.files(ofPackage: module, in: folder, plainFolders: &plainFolders)
            }
            while let next = plainFolders.first(where: { words.contains(String($0.split(separator: "/").last ?? "")) })
            {
                plainFolders.remove(next)
                pending += self.files(ofPackage: next, in: folder, isNamed: true, plainFolders: &plainFolders)
            }
        }
        return self.encoded(texts)
    }

    private static func files(
        ofPackage name: String,
        in folder: String,
        isNamed: Bool = false,
        plainFolders: inout Set<String>
    ) -> [String] {
        var (files, packages): ([String], [String]) = ([], [name])
        while files.count <= self.fileLimit, let next = packages.popLast() {
            guard isNamed && next == name || PathCalls.isRegularFile("\(folder)\(next)/__init__.py") else {
                if !PathCalls.isRegularFile(folder + next) { plainFolders.insert(next) }
                continue
            }
            let paths: [String] = ((try? LocalDisk().list(folder + next)) ?? []).map { "\(next)/\($0)" }
            files += paths.filter { $0.hasSuffix(".py") && PathCalls.isRegularFile(folder + $0) }
            packages += paths
        }
        return files
    }

    private static func isOfName(_ character: Character) -> Bool {
        character.isLetter || character.isNumber || character == "_"
    }

    /// Returns the first lines of the statements `import` and `from`.
    private static func imports(in text: String) -> [(keyword: Substring, rest: Substring)] {
        text.split { $0.isNewline || $0 == ";" }.compactMap { line in
            let words: [Substring] = line.split(maxSplits: 1, whereSeparator: \.isWhitespace)
            return words.count == 2 && (words[0] == "import" || words[0] == "from") ? (words[0], words[1]) : nil
        }
    }

    /// Returns the first name of each imported module.
    private static func firstNames(in statements: [(keyword: Substring, rest: Substring)]) -> [String] {
        statements.flatMap { keyword, rest in
            rest.split(separator: ",").prefix(keyword == "from" ? 1 : .max).map { item in
                String(item.drop(while: \.isWhitespace).prefix(while: self.isOfName))
            }
        }.filter { !$0.isEmpty }
    }

    private static func read(_ path: String) throws(PythonFailure) -> String {
        guard PathCalls.isRegularFile(path) else {
            let help: String = "the path is relative to the file that names it"
            throw PythonFailure(.absent, "there is no file '\(path)'", help: help)
        }
        let bytes: [UInt8]?
        do { bytes = try WholeFile.read(path, byteLimit: self.bytesLimit) } catch {
            throw PythonFailure(.invalid, "\(error)")
        }
        guard let bytes else { throw self.tooLarge(path) }
        guard let text = String(validating: bytes.trimmingPrefix([0xEF, 0xBB, 0xBF]), as: UTF8.self) else {
            throw PythonFailure(.invalid, "'\(path)' is not valid UTF-8", help: "save it with that encoding")
        }
        return text
    }

    private static func tooLarge(_ path: String) -> PythonFailure {
        let message: String = "'\(path)' and its imports exceed \(self.bytesLimit >> 10) KiB or \(self.fileLimit) files"
        return PythonFailure(.invalid, message, help: "install the code as a package, and write 'module:name'")
    }

    private static func encoded(_ texts: [String: String]) -> String {
        let members: [JSONValue.Member] = texts.sorted { $0.key < $1.key }.map { .init($0.key, .string($0.value)) }
        return Base64.text(of: Array(JSONValue.object(members).text.utf8))
    }
}
