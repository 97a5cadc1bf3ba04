internal import ConnectorKit
private import Environment
internal import Glibc
private import Platform

/// A file without a name, which disappears even if the process is killed.
///
/// Isolation: one thread appends, and any thread may read afterwards.
// SAFETY: the file is shared only after the last append.
final class ScratchFile: @unchecked Sendable {
    private let file: any Environment.DiskFile
    private(set) var byteCount = 0

    /// Creates the file in the given directory, or in `TMPDIR`.
    init(in directory: String? = nil) throws(ConnectorError) {
        let directory = directory ?? LocalScratchSpace.standardDirectory
        do { self.file = try LocalDisk().createUnnamedFile(in: directory) } catch { throw Self.failure(error) }
    }

    private static func failure(_ error: EnvironmentError) -> ConnectorError {
        let isUsers = [.notFound, .notPermitted, .other(code: ENOTDIR), .other(code: EFBIG)].contains(error.reason)
        return ConnectorError(isUsers ? .user : .external, retry: .never, "\(error)", cause: error)
    }

    func append(_ bytes: [UInt8]) throws(ConnectorError) -> Range<Int> {
        do { try self.file.write(bytes, at: Int64(self.byteCount)) } catch { throw Self.failure(error) }
        self.byteCount += bytes.count
        return self.byteCount - bytes.count..<self.byteCount
    }

    func read(at offset: Int, into buffer: UnsafeMutableRawBufferPointer) throws(ConnectorError) {
        let count: Int
        do { count = try unsafe self.file.read(at: Int64(offset), into: buffer) } catch { throw Self.failure(error) }
        guard count == buffer.count else {
            throw ConnectorError(.external, retry: .never, "a temporary file in '\(self.file.path)' is incomplete")
        }
    }

    /// Passes each range to the writer in one call.
    func copy(_ ranges: [Range<Int>], to writer: any SinkWriter) throws(ConnectorError) {
        let memory = UnsafeMutableRawBufferPointer.allocate(byteCount: ranges.map(\.count).max() ?? 0, alignment: 8)
        defer { unsafe memory.deallocate() }
        for range in ranges {
            let bytes = unsafe UnsafeMutableRawBufferPointer(rebasing: memory[..<range.count])
            try unsafe self.read(at: range.lowerBound, into: bytes)
            try unsafe writer.write(UnsafeRawBufferPointer(bytes))
        }
    }
}

/// The records of a stream by folder, in memory and in a scratch file, so that files can be encoded one at a time.
struct FolderSpool: Sendable {
    private struct Folder {
        var spooled: [Range<Int>] = []
        var buffer: [UInt8] = []
    }

    /// The total size of the buffers at which they are moved to the file.
    private static let bufferBytesLimit = 4 << 20

    /// The size of the file at which part files are written early, which limits the work at a checkpoint.
    private static let fileBytesLimit = 128 << 20

    private let directory: String?
    private var folders: [String: Folder] = [:]
    private var file: ScratchFile?
    private var bufferedBytes = 0

    init(in directory: String? = nil) { self.directory = directory }

    var folderCount: Int { self.folders.count }
    var isFull: Bool { self.file?.byteCount ?? 0 >= Self.fileBytesLimit }

    /// Adds whole records, after which the caller must call ``spillIfLarge()``.
    mutating func append(_ bytes: UnsafeRawBufferPointer, to folder: String) {
        unsafe self.folders[folder, default: Folder()].buffer.append(contentsOf: bytes)
        self.bufferedBytes += bytes.count
    }

    /// Adds records whose keys are the paths of their folders, and whose values hold any number of rows.
    mutating func append(keyed records: OutputBlock, from first: Int) throws(ConnectorError) {
        for index in first..<records.count {
            unsafe records.withRecord(index) { key, value, _ in
                // Empty records only make the record count equal the row count.
                guard let value = unsafe value, value.count > 0 else { return }
                unsafe self.append(value, to: key.map { unsafe String(decoding: $0, as: UTF8.self) } ?? "")
            }
            try self.spillIfLarge()
        }
    }

    mutating func spillIfLarge() throws(ConnectorError) {
        guard self.bufferedBytes >= Self.bufferBytesLimit else { return }
        let file = if let file = self.file { file } else { try ScratchFile(in: self.directory) }
        self.file = file
        for (name, folder) in self.folders where !folder.buffer.isEmpty {
            self.folders[name] = Folder(spooled: folder.spooled + [try file.append(folder.buffer)])
        }
        self.bufferedBytes = 0
    }

    /// Writes and finishes one part file for each folder.
    func writeParts(_ open: (_ folder: String) throws(ConnectorError) -> any SinkWriter) throws(ConnectorError) {
        for (path, folder) in self.folders.sorted(by: { $0.key < $1.key }) {
            let part = try open(path)
            try self.file?.copy(folder.spooled, to: part)
            try part.write(all: folder.buffer)
            _ = try part.finish()
        }
    }
}
