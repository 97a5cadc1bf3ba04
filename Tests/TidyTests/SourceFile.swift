import Foundation
import Synchronization

/// A text file of the repository.
struct SourceFile: Sendable, CustomStringConvertible {
    /// The path relative to the repository root.
    let path: String
    let lines: [SourceLine]

    /// The whole text and the code of all lines, with which a rule can skip most files after one search.
    let text: String
    let code: String

    var description: String { self.path }

    /// The repository root.
    static let root = URL(filePath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
        .deletingLastPathComponent()

    /// Returns the non-generated Swift files under the folders, sorted by path.
    ///
    /// A missing folder has no files.
    static func swift(in folders: [String]) throws -> [SourceFile] {
        try self.paths(in: folders).filter { $0.hasSuffix(".swift") && !$0.hasSuffix(".pb.swift") }.map(self.read)
    }

    /// A cache of files by path, because many rules read the same files.
    private static let known = Mutex<[String: SourceFile]>([:])

    private static func read(_ path: String) throws -> SourceFile {
        if let file = self.known.withLock({ $0[path] }) { return file }
        let file = try SourceFile(path: path)
        self.known.withLock { $0[path] = file }
        return file
    }

    /// Returns the path of every file under the folders.
    static func paths(in folders: [String]) throws -> [String] {
        try folders.flatMap(self.paths(below:)).sorted()
    }

    /// A cache of file paths by folder.
    private static let listings = Mutex<[String: [String]]>([:])

    private static func paths(below folder: String) throws -> [String] {
        if let paths = self.listings.withLock({ $0[folder] }) { return paths }
        let below = FileManager.default.enumerator(atPath: self.root.appending(path: folder).path)
        let names = (below?.allObjects as? [String] ?? []).filter { !"/\($0)/".has("/.build/") }
        let paths = try names.map { "\(folder)/\($0)" }.filter(self.isFile)
        self.listings.withLock { $0[folder] = paths }
        return paths
    }

    /// Returns the names in a folder that do not start with a dot, or an empty list if the folder does not exist.
    static func names(in folder: String) -> [String] {
        let path = self.root.appending(path: folder).path
        // A missing folder has no names, and its own tests report that.
        let names = (try? FileManager.default.contentsOfDirectory(atPath: path)) ?? []
        return names.filter { !$0.hasPrefix(".") }.sorted()
    }

    static func exists(_ path: String) -> Bool {
        FileManager.default.fileExists(atPath: self.root.appending(path: path).path)
    }

    /// Returns the contents of a file, or nil if it is not valid UTF-8.
    static func text(of path: String) throws -> String? {
        String(data: try Data(contentsOf: self.root.appending(path: path)), encoding: .utf8)
    }

    private static func isFile(_ path: String) throws -> Bool {
        try self.root.appending(path: path).resourceValues(forKeys: [.isRegularFileKey]).isRegularFile ?? false
    }

    init(path: String) throws {
        self.init(path: path, text: try Self.text(of: path) ?? "")
    }

    init(path: String, text: String) {
        let source = SourceText(text)
        self.path = path
        self.text = text
        self.code = source.code.joined(separator: "\n")
        self.lines = text.lines.enumerated().map { offset, line in
            SourceLine(
                path: path,
                number: offset + 1,
                text: line,
                code: source.code.indices.contains(offset) ? source.code[offset] : "",
                comment: source.comments.indices.contains(offset) ? source.comments[offset] : ""
            )
        }
    }

    /// The number of lines, not counting the empty string after the last newline.
    var lineCount: Int {
        self.lines.last?.text.isEmpty == true ? self.lines.count - 1 : self.lines.count
    }
}

/// A line of a file, separated into code and comment.
struct SourceLine: Sendable, CustomStringConvertible {
    let path: String
    let number: Int
    let text: String

    /// The line without comments and string contents.
    let code: String

    /// The comment, including its slashes.
    let comment: String

    var description: String { "\(self.path):\(self.number)" }

    /// Whether the line has an exception marker, which is followed by the reason.
    var isAllowed: Bool { self.text.has("tidy:allow ") }

    /// The number of leading spaces.
    var indentation: Int { self.text.prefix { $0 == " " }.count }
}
