import Foundation

/// A temporary directory for one test, which is removed when the test ends.
final class TemporaryDirectory {
    let path: String

    init() {
        self.path = FileManager.default.temporaryDirectory.path + "/weir-files-\(UUID().uuidString)"
        // If the directory cannot be created, its first use fails.
        try? FileManager.default.createDirectory(atPath: self.path, withIntermediateDirectories: true)
    }

    deinit {
        // Ignore errors, because any leftovers are in the temporary directory.
        try? FileManager.default.removeItem(atPath: self.path)
    }

    func file(_ name: String) -> String {
        "\(self.path)/\(name)"
    }

    /// Writes a file, creating its parent directories.
    @discardableResult
    func write(_ bytes: [UInt8], to name: String) throws -> String {
        let url = URL(fileURLWithPath: self.file(name))
        try FileManager.default.createDirectory(at: url.deletingLastPathComponent(), withIntermediateDirectories: true)
        try Data(bytes).write(to: url)
        return self.file(name)
    }

    @discardableResult
    func write(_ text: String, to name: String) throws -> String {
        try self.write(Array(text.utf8), to: name)
    }

    func read(_ name: String) throws -> [UInt8] {
        [UInt8](try Data(contentsOf: URL(fileURLWithPath: self.file(name))))
    }

    /// Returns all paths under the directory, sorted.
    func names() -> [String] {
        let enumerator = FileManager.default.enumerator(atPath: self.path)
        return (enumerator?.compactMap { $0 as? String } ?? []).sorted()
    }
}
