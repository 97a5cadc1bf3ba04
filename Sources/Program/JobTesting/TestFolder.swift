internal import ConnectorKit
internal import Environment
internal import Foundation
internal import Locks
internal import Platform

/// A temporary folder that holds the input files of one test, and the files that its job writes.
///
/// Isolation: any thread.
final class TestFolder: Sendable {
    /// A path that a job writes.
    struct Output: Sendable {
        /// Whether its files are copies of records that a ``CapturingSink`` has kept.
        var isCaptured: Bool
        var hasHeader = false
    }

    private let scratch: any ScratchDirectory
    private let written = Mutex<[String: Output]>([:])

    init() throws(EnvironmentError) {
        let parent = URL(filePath: LocalScratchSpace.standardDirectory).standardizedFileURL.path
        self.scratch = try LocalScratchSpace().makeDirectory(in: parent)
    }

    var outputs: [String: Output] { self.written.withLock { $0 } }

    /// Returns the name under which a test refers to a path.
    static func name(of path: String) -> String {
        let name = path.trimmingPrefix("./")
        return String(name.count > 1 && name.hasSuffix("/") ? name.dropLast() : name)
    }

    /// Returns a path in the folder, from which `..` cannot escape.
    private func path(_ name: String, in area: String) -> String {
        let parts = name.split(separator: "/").map { $0 == ".." ? "__" : $0 }
        return ([self.scratch.path[...], area[...]] + parts).joined(separator: "/")
    }

    func contains(_ path: String) -> Bool { path.hasPrefix(self.scratch.path + "/") }

    /// Removes the folder's random name from a text.
    func hidden(in bytes: [UInt8]) -> [UInt8] {
        guard bytes.count > self.scratch.path.utf8.count, bytes.contains(UInt8(ascii: "/")) else { return bytes }
        return ["in", "out"].reduce(bytes) { $0.replacing(Array("\(self.scratch.path)/\($1)/".utf8), with: []) }
    }

    /// Stores the input of a source, and returns the path of its file.
    func store(_ rows: [[UInt8]], for name: String) throws(ConnectorError) -> String {
        let path = self.path(String(name.map { "*?[]{}\\:".contains($0) ? "_" : $0 }), in: "in")
        try Self.write(rows, to: path)
        return path
    }

    static func write(_ rows: [[UInt8]], to path: String) throws(ConnectorError) {
        do {
            let url = URL(filePath: path)
            try FileManager.default.createDirectory(
                at: url.deletingLastPathComponent(),
                withIntermediateDirectories: true
            )
            try Data(rows.flatMap { $0 + [0x0A] }).write(to: url)
        } catch {
            throw ConnectorError(.external, retry: .never, "cannot write '\(path)': \(error.localizedDescription)")
        }
    }

    /// Returns the path that a sink writes instead of the given one.
    func redirect(_ name: String, as output: Output) -> String {
        self.written.withLock { $0[name] = output }
        return self.path(name, in: "out")
    }

    /// Returns the pattern that a source reads instead of the given one, if it matches what the job has written.
    func redirected(_ pattern: String) -> (pattern: String, output: Output)? {
        let parts = pattern.split(separator: "/").map(String.init)
        let found = self.outputs.sorted { $0.key < $1.key }.first { name, _ in
            if pattern == name || pattern.hasPrefix(name + "/") { return true }
            let own = name.split(separator: "/").map(String.init)
            return own.count <= parts.count && zip(parts, own).allSatisfy { unsafe fnmatch($0, $1, 0) == 0 }
                && !self.files(of: name).isEmpty
        }
        return found.map { (self.path(pattern, in: "out"), $0.value) }
    }

    /// Returns the visible files that a sink has written.
    func files(of name: String) -> [String] {
        let root = self.path(name, in: "out")
        let isFile = { (path: String) in
            (try? FileManager.default.attributesOfItem(atPath: path))?[.type] as? FileAttributeType == .typeRegular
        }
        guard !isFile(root) else { return [root] }
        let visible = ((try? FileManager.default.subpathsOfDirectory(atPath: root)) ?? []).filter { path in
            !path.split(separator: "/").contains { $0.hasPrefix(".") || $0.hasPrefix("_") }
        }
        return visible.sorted().map { "\(root)/\($0)" }.filter(isFile)
    }
}
