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

    let path: String

    /// The history in the user's home directory, or nil if there is no such directory.
    static var standard: StatementHistory? {
        ProcessEnvironment.value("HOME").map { StatementHistory(path: "\($0)/.weir_sql_history") }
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
        guard bytes.count <= Self.entryBytesLimit, SQLSecrets(in: bytes).isEmpty else { return }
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
