import Environment
import Foundation
import Pieces
import Platform
import Testing

@testable import Storage

@Suite final class LinkedBlobTests {
    private let root = "/tmp/weir-links-\(SystemEntropy().next())"
    private let owner = StateOwner(operatorID: "input", subtask: 0)

    deinit { LocalDisk().removeTree(self.root) }

    private func store(_ path: String) -> DiskCheckpointStore {
        DiskCheckpointStore(disk: LocalDisk(), directory: "\(self.root)/\(path)")
    }

    private func commit(
        _ chunks: [[UInt8]],
        linking origin: PieceOrigin? = nil,
        in store: any CheckpointStore
    ) throws
        -> CheckpointManifest
    {
        var manifest = CheckpointManifest(number: 1, job: "v", parallelism: 1, createdAt: 0, watermark: 0)
        manifest.blobs = [
            try store.writeBlob(of: self.owner, checkpoint: 1, isSavepoint: false) { blob throws(CheckpointError) in
                for (index, chunk) in chunks.enumerated() { try blob.append(chunk, ofPiece: index) }
            }
        ]
        if let origin, store.link(origin) {
            manifest.blobs.append(.init(owner: self.owner, checkpoint: 1, index: chunks.count, origin: origin))
        }
        manifest.pieces = (0..<chunks.count + manifest.blobs.count - 1).map {
            .init(owner: self.owner, checkpoint: 1, index: $0, name: "piece-\($0)", keyCount: 0)
        }
        try store.commit(manifest)
        return manifest
    }

    /// Commits an input and its reader on the node `a`, and returns the linked blob.
    @discardableResult private func commitBoth() throws -> String {
        let blob = try self.commit([[1], [2], [3]], in: self.store("a/job-1/in")).blobs[0]
        let origin = PieceOrigin(
            directory: "job-1/in",
            file: blob.file,
            index: 2,
            byteCount: blob.byteCount,
            storedByteCount: blob.storedByteCount
        )
        _ = try self.commit([[9]], linking: origin, in: self.store("a/job-2/out"))
        return blob.file
    }

    private func chunks(in store: DiskCheckpointStore) throws -> [[UInt8]] {
        var (reader, chunks) = (CheckpointReader(of: self.owner, in: try store.manifest(1), of: store), [[UInt8]]())
        while let next = try reader.next() { chunks.append(next.chunk) }
        return chunks
    }

    @Test func `a linked piece outlasts the checkpoint that has written it`() throws {
        try self.commitBoth()

        self.store("a/job-1/in").remove(1)

        #expect(try self.chunks(in: self.store("a/job-2/out")) == [[9], [3]])
    }

    @Test(arguments: [false, true])
    func `a node without an intact blob fetches it`(hasDamagedBlob: Bool) throws {
        let file = try self.commitBoth()
        if hasDamagedBlob {
            try LocalDisk().createDirectory("\(self.root)/b/job-1/in/blobs")
            try LocalDisk().createFile("\(self.root)/b/job-1/in/blobs/\(file)").append([0, 1, 2])
        }

        try self.store("b/job-2/out").adopt(1, from: self.store("a/job-2/out"))

        #expect(try self.chunks(in: self.store("b/job-2/out")) == [[9], [3]])
    }

    @Test(arguments: [(1, false), (1, true), (2, false)] as [(UInt64, Bool)])
    func `a checkpoint has its own fingerprints, whatever those of the previous one`(
        hash: UInt64,
        isDamaged: Bool
    ) throws {
        let store = AgreedCheckpointStore(self.store("a/job-1/in")) { _ in }
        func commit(_ number: Int64, _ hash: UInt64) throws {
            var manifest = CheckpointManifest(number: number, job: "v", parallelism: 1, createdAt: 0, watermark: 0)
            manifest.fingerprints = ["input": ["code": hash]]
            try store.commit(manifest)
        }
        try commit(1, 1)
        if isDamaged {
            try LocalDisk().createFile(replacing: "\(store.directory)/checkpoint-1/fingerprints").append([0])
        }

        try commit(2, hash)
        store.remove(1)

        #expect(try store.manifest(2).fingerprints == ["input": ["code": hash]])
    }

    @Test func `a lost link is restored from the input`() throws {
        try LocalDisk().remove("\(self.root)/a/job-2/out/blobs/\(try self.commitBoth())")

        self.store("a/job-2/out").restoreLinks(of: 1)

        #expect(try self.chunks(in: self.store("a/job-2/out")) == [[9], [3]])
    }

    @Test func `a savepoint has its own copy of a linked piece`() throws {
        try self.commitBoth()

        _ = try self.store("a/job-2/out").export(1, to: self.store("saved"))
        LocalDisk().removeTree("\(self.root)/a")

        #expect(try self.chunks(in: self.store("saved")) == [[9], [3]])
    }

    @Test(arguments: ["../in", "job-1/..", "/in", "job-1", "a/b/c"])
    func `an origin outside the state of a node is refused`(directory: String) {
        #expect(PieceOrigin(directory: directory, file: "x.blob", index: 0, byteCount: 0, storedByteCount: 0) == nil)
    }

    @Test func `a fenced store keeps a checkpoint that the log may have`() throws {
        let store = self.store("a/job-1/in")
        _ = try self.commit([[1]], in: store)

        AgreedCheckpointStore(store, isFenced: { true }) { _ in }.remove(1)

        #expect(try self.chunks(in: store) == [[1]])
    }
}
