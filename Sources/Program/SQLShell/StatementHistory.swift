internal import Environment
private import Glibc
internal import PathCalls
internal import Platform
internal import QueryExecution

/// The history of the prompt, stored in a file that only its owner can read.
///
/// The file has one entry per line, with `\n` for a line break and `\\` for a backslash. Entries are appended as they
/// are typed, so concurrent prompts do not overwrite each other and no entry is lost if a prompt is killed.
struct StatementHistory {
    /// The number of entries that are loaded.
    ///
    /// The file is trimmed to this many entries when it reaches twice that size.
    static let entryLimit = 1_000

    /// The maximum size of a stored entry.
    ///
    /// Longer input, which is usually pasted data, is not stored.
    private static let entryBytesLimit = 16 << 10
    private static let fileBytesLimit = 128 << 20

    private let path: String
    private let hasSecret: ([UInt8]) -> Bool

    /// The history of SQL statements.
    static var standard: StatementHistory? {
        StatementHistory(named: ".weir_sql_history") { !SQLSecrets(in: $0).isEmpty }
    }

    /// Creates a history in the user's home directory, or returns nil if there is no such directory.
    init?(named name: String, hasSecret: @escaping ([UInt8]) -> Bool) {
        guard let home = ProcessEnvironment.value("HOME") else { return nil }
        (self.path, self.hasSecret) = ("\(home)/\(name)", hasSecret)
    }

    /// Returns the most recent entries, oldest first.
    func load() throws(EnvironmentError) -> [String] {
        guard PathCalls.isRegularFile(self.path) else { return [] }
        let lines = (try WholeFile.read(self.path, byteLimit: Self.fileBytesLimit) ?? []).split(separator: Self.newline)
        let recent = lines.suffix(Self.entryLimit)
        if lines.count >= 2 * Self.entryLimit {
            try WholeFile.write(recent.flatMap { $0 + [Self.newline] }, to: self.path, draftSuffix: ".\(getpid())")
        }
        return recent.map(Self.unescaped)
    }

    /// Stores an entry unless it contains a secret or is too long.
    func append(_ entry: String) throws(EnvironmentError) {
        let bytes = Array(entry.utf8)
        guard bytes.count <= Self.entryBytesLimit, !self.hasSecret(bytes) else { return }
        let descriptor = PathCalls.open(self.path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw .last("save the history to '\(self.path)'") }
        defer { close(descriptor) }
        let line = Self.escaped(bytes) + [Self.newline]
        guard unsafe write(descriptor, line, line.count) == line.count else {
            throw .last("save the history to '\(self.path)'")
        }
    }

    private static let newline = UInt8(ascii: "\n")
    private static let backslash = UInt8(ascii: "\\")

    private static func escaped(_ bytes: [UInt8]) -> [UInt8] {
        bytes.flatMap { byte -> [UInt8] in
            switch byte {
            case Self.newline: [Self.backslash, UInt8(ascii: "n")]
            case Self.backslash: [byte, byte]
            default: [byte]
            }
        }
    }

    private static func unescaped(_ line: ArraySlice<UInt8>) -> String {
        var bytes: [UInt8] = []
        var rest = line
        while let byte = rest.popFirst() {
            let escaped = byte == Self.backslash ? rest.popFirst() : nil
            bytes.append(escaped == UInt8(ascii: "n") ? Self.newline : escaped ?? byte)
        }
        return String(decoding: bytes, as: UTF8.self)
    }
}

/// The input of a prompt, whose entries the user can recall in this session and in later ones.
struct RecordedInput {
    let lines: any LineInput
    private let console: any ShellConsole
    private var history: StatementHistory?
    private var lastEntry = ""

    init(_ lines: any LineInput, history: StatementHistory?, console: any ShellConsole) {
        self.lines = lines
        self.console = console
        self.history = history
        self.useHistory { history throws(EnvironmentError) in try history.load().forEach(lines.remember) }
    }

    mutating func remember(_ entry: String) {
        guard entry != self.lastEntry else { return }
        self.lastEntry = entry
        self.lines.remember(entry)
        self.useHistory { history throws(EnvironmentError) in try history.append(entry) }
    }

    /// Accesses the history file, and stops using it after the first failure.
    private mutating func useHistory(_ body: (StatementHistory) throws(EnvironmentError) -> Void) {
        do {
            if let history { try body(history) }
        } catch {
            self.console.note("warning: the history will not be saved: \(error)")
            self.history = nil
        }
    }
}
