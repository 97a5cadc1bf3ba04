internal import Environment
internal import Pieces

/// The operator subtask that owns a part of the state.
package struct StateOwner: Hashable, Sendable, Comparable {
    /// The ID of the operator, which is stable as long as the operator's semantics do not change.
    package let operatorID: String
    package let subtask: Int

    package init(operatorID: String, subtask: Int) {
        self.operatorID = operatorID
        self.subtask = subtask
    }

    package static func < (left: StateOwner, right: StateOwner) -> Bool {
        (left.operatorID, left.subtask) < (right.operatorID, right.subtask)
    }
}

/// A writer for a subtask's state in a checkpoint.
///
/// It writes the chunks of the subtask's pieces to one file, which is named by the hash of its content.
///
/// | bytes | field of a chunk                          |
/// | ----: | ----------------------------------------- |
/// |     4 | index of its piece, LE; never decreasing  |
/// |     8 | length, LE                                |
/// |     – | its content                               |
package final class StateBlobWriter {
    private let writer: BlobWriter
    private let directory: String
    private let draft: String
    private let disk: any Disk

    /// The small chunks that will share a frame.
    private var pending: [UInt8] = []

    static let headerBytes = 12

    init(directory: String, draft: String, on disk: any Disk) throws(CheckpointError) {
        self.directory = directory
        self.draft = "\(directory)/\(draft)"
        self.disk = disk
        // Remove any temporary file that a killed process has left.
        try? disk.remove(self.draft)
        self.writer = try BlobWriter(path: self.draft, on: disk)
    }

    package func append(_ chunk: [UInt8], ofPiece index: Int) throws(CheckpointError) {
        self.pending += CheckpointBlob.bytes(of: UInt32(index))
        self.pending += CheckpointBlob.bytes(of: UInt64(chunk.count))
        self.pending += chunk
        if self.pending.count >= CheckpointBlob.bufferBytes { try self.flush() }
    }

    private func flush() throws(CheckpointError) {
        try self.writer.append(exchange(&self.pending, with: [])[...])
    }

    /// Completes the file, makes it durable, and renames it to the prefix and the hash of its content.
    func finish(
        prefix: String = ""
    ) throws(CheckpointError) -> (file: String, byteCount: Int64, storedByteCount: Int64) {
        try self.flush()
        let stored = try self.writer.finish()
        let name = "\(prefix)\(self.writer.contentHash).blob"
        do {
            try self.disk.rename(self.draft, to: "\(self.directory)/\(name)")
        } catch {
            throw .disk(error)
        }
        return (name, self.writer.byteCount, stored)
    }
}

/// A reader that returns the chunks of a blob in order.
package struct StateBlobReader {
    private let path: String
    private let expectedByteCount: Int64
    private let frames: BlobFrames

    /// The content that has been read but not returned yet.
    private var bytes: [UInt8] = []
    private var offset = 0

    init(_ path: String, byteCount: Int64, on disk: any Disk) throws(CheckpointError) {
        self.path = path
        self.expectedByteCount = byteCount
        self.frames = try BlobFrames(path, on: disk)
    }

    /// Returns the next chunk and the index of its piece, or nil at the end.
    ///
    /// Throws ``CheckpointError/damaged(_:_:)`` if the blob is corrupt.
    package mutating func next() throws(CheckpointError) -> (piece: Int, chunk: [UInt8])? {
        while true {
            if let chunk = try self.takeChunk() { return chunk }
            guard let frame = try self.frames.next() else {
                guard self.bytes.count == self.offset else { throw .damaged(self.path, "a chunk is truncated") }
                try self.frames.end(byteCount: self.expectedByteCount)
                return nil
            }
            if self.offset == self.bytes.count {
                self.bytes = frame
            } else {
                self.bytes.removeFirst(self.offset)
                self.bytes += frame
            }
            self.offset = 0
        }
    }

    /// Verifies the whole blob without decoding it, and throws as ``next()`` does.
    ///
    /// Call this only on an unused reader.
    func check() throws(CheckpointError) {
        while try self.frames.skip() {}
        try self.frames.end(byteCount: self.expectedByteCount)
    }

    private mutating func takeChunk() throws(CheckpointError) -> (piece: Int, chunk: [UInt8])? {
        let start = self.offset + StateBlobWriter.headerBytes
        guard start <= self.bytes.count else { return nil }
        let count = self.number(at: self.offset + 4, size: 8)
        guard count <= UInt64(self.expectedByteCount) else {
            throw .damaged(self.path, "a chunk is longer than the file")
        }
        let end = start + Int(count)
        guard end <= self.bytes.count else { return nil }
        defer { self.offset = end }
        return (Int(self.number(at: self.offset, size: 4)), Array(self.bytes[start..<end]))
    }

    /// Decodes a little-endian number.
    private func number(at offset: Int, size: Int) -> UInt64 {
        self.bytes[offset..<offset + size].reversed().reduce(0) { $0 << 8 | UInt64($1) }
    }
}

/// A reader for one subtask's state in a checkpoint.
///
/// It returns the first piece of state, then the other pieces in the order in which they were written.
package struct CheckpointReader {
    private struct Part {
        let blob: CheckpointManifest.Blob
        /// The pieces to read from the blob, by index.
        var pieces: [Int: CheckpointManifest.Piece]
    }

    private let store: any BlobStore
    private let manifest: CheckpointManifest
    private var parts: [Part] = []
    private var reader: StateBlobReader?
    private var found: Set<Int> = []

    package init(of owner: StateOwner, in manifest: CheckpointManifest, of store: any BlobStore) {
        self.store = store
        self.manifest = manifest
        let pieces = manifest.pieces.filter { $0.owner == owner }
        let blobs = manifest.blobs.filter { $0.owner == owner }.sorted { $0.checkpoint < $1.checkpoint }
        let linked = Set<[Int64]>(blobs.compactMap { blob in blob.link.map { [blob.checkpoint, Int64($0.index)] } })
        for (rank, group) in [Array(pieces.prefix(1)), Array(pieces.dropFirst())].enumerated() {
            for blob in blobs {
                var part = Part(blob: blob, pieces: [:])
                for piece in group where piece.checkpoint == blob.checkpoint {
                    if let link = blob.link {
                        if link.index == piece.index { part.pieces[link.origin.index] = piece }
                    } else if !linked.contains([piece.checkpoint, Int64(piece.index)]) {
                        part.pieces[piece.index] = piece
                    }
                }
                if !part.pieces.isEmpty || rank > 0 { self.parts.append(part) }
            }
        }
        self.parts.reverse()
    }

    private func current(_ blob: CheckpointManifest.Blob) throws(CheckpointError) -> StateBlobReader {
        if let reader = self.reader { return reader }
        return try self.store.reader(of: blob, in: self.manifest)
    }

    /// Returns the next chunk and its piece, or nil at the end.
    ///
    /// Throws if a blob is corrupt or lacks a piece.
    package mutating func next() throws(CheckpointError) -> (piece: CheckpointManifest.Piece, chunk: [UInt8])? {
        while let part = self.parts.last {
            guard let next = try self.nextChunk(of: part.blob) else {
                try self.end(part, part.pieces)
                continue
            }
            if let piece = self.take(next.piece, of: part.pieces) { return (piece, next.chunk) }
        }
        return nil
    }

    /// Returns the next chunk of a piece whose name satisfies `isNeeded`, or nil after the last one.
    ///
    /// A blob is opened only if it contains such pieces, and is read only up to the last of them. Throws as ``next()``
    /// does.
    package mutating func next(
        needing isNeeded: (_ name: String) -> Bool
    ) throws(CheckpointError) -> (piece: CheckpointManifest.Piece, chunk: [UInt8])? {
        while let part = self.parts.last {
            let needed = part.pieces.filter { isNeeded($0.value.name) }
            guard let last = needed.keys.max(), let next = try self.nextChunk(of: part.blob), next.piece <= last else {
                try self.end(part, needed)
                continue
            }
            if let piece = self.take(next.piece, of: needed) { return (piece, next.chunk) }
        }
        return nil
    }

    private mutating func nextChunk(
        of blob: CheckpointManifest.Blob
    ) throws(CheckpointError) -> (piece: Int, chunk: [UInt8])? {
        var reader = try self.current(blob)
        self.reader = nil
        defer { self.reader = reader }
        return try reader.next()
    }

    private mutating func take(
        _ index: Int,
        of pieces: [Int: CheckpointManifest.Piece]
    ) -> CheckpointManifest.Piece? {
        guard let piece = pieces[index] else { return nil }
        self.found.insert(index)
        return piece
    }

    /// Advances to the next part.
    private mutating func end(_ part: Part, _ pieces: [Int: CheckpointManifest.Piece]) throws(CheckpointError) {
        guard pieces.keys.allSatisfy({ self.found.contains($0) }) else {
            throw .damaged(part.blob.file, "a section listed in the manifest is missing")
        }
        self.parts.removeLast()
        self.reader = nil
        self.found = []
    }
}
