import Environment
import Foundation
import Locks
import Platform

/// A file to which a snapshot of the store is downloaded.
///
/// It has a temporary name until it is complete.
///
/// Isolation: any thread may call it, and writes are serialised.
final class SnapshotFile: Sendable {
    private struct State {
        var problem: EnvironmentError?

        /// The last bytes received.
        ///
        /// In a complete snapshot, they contain the end marker.
        var tail: [UInt8] = []
    }

    /// An upper bound on the length of the last line, in bytes.
    private static let tailBytes = 4_096

    private let path: String
    private let temporaryPath: String
    private let disk = PrivateDisk()
    private let file: any DiskFile
    private let state = Mutex(State())

    /// Creates the temporary file.
    ///
    /// Only its owner can read it, because it contains the data of all programs.
    init(_ path: String) throws(EnvironmentError) {
        self.path = path
        self.temporaryPath = "\(path).weir-\(ProcessInfo.processInfo.processIdentifier)"
        self.file = try self.disk.createFile(self.temporaryPath)
    }

    func take(_ bytes: [UInt8]) {
        self.state.withLock { state in
            guard state.problem == nil else { return }
            state.tail = Array((state.tail + bytes.suffix(Self.tailBytes)).suffix(Self.tailBytes))
            state.problem = unsafe bytes.withUnsafeBytes { buffer -> EnvironmentError? in
                do throws(EnvironmentError) { try unsafe self.file.append(buffer) } catch { return error }
                return nil
            }
        }
    }

    /// Syncs the file and renames it to its final name.
    ///
    /// - Returns: The number of entries, or nil if the end marker is missing.
    /// - Throws: An error if the file could not be written.
    func finish() throws(EnvironmentError) -> Int? {
        let (problem, tail) = self.state.withLock { ($0.problem, $0.tail) }
        if let problem { throw problem }
        guard let count = SnapshotEnd.count(in: tail) else { return nil }
        try self.file.synchronize()
        try self.disk.rename(self.temporaryPath, to: self.path)
        return count
    }

    /// The reason that the node has sent instead of the end marker.
    var failure: String? {
        let line = self.state.withLock { $0.tail }.split(separator: UInt8(ascii: "\n")).last ?? []
        return (try? JSONDecoder().decode([String: String].self, from: Data(line)))?["error"]
    }

    /// Removes the temporary file.
    func discard() { try? self.disk.remove(self.temporaryPath) }
}

/// The end marker of a snapshot: a last line such as `{"end":12}` that holds the number of entries.
enum SnapshotEnd {
    /// Returns the entry count from the end marker, or nil if the bytes do not end with one.
    static func count(in bytes: [UInt8]) -> Int? {
        let text = String(decoding: bytes, as: UTF8.self)
        guard let line = text.split(separator: "\n").last, line.hasPrefix("{\"end\":"), line.hasSuffix("}") else {
            return nil
        }
        return Int(line.dropFirst(7).dropLast())
    }
}
