import CoreTypes
import Engine
import Environment
import Platform
import SeedKit
import Storage
import Testing

/// A stream's splits, and the checkpoints that store them.
private struct Checkpoints {
    let store: DiskCheckpointStore
    var settled = SettledSplits()
    var splits: [SplitProgress] = []
    var blobs: [CheckpointManifest.Blob] = []

    static func split(_ number: UInt64, position: Int64 = 1) -> SplitProgress {
        SplitProgress(name: "in/é \(number).jsonl", position: position, latest: 7, isFinished: number % 2 == 0)
    }

    /// Writes a checkpoint as the stream's writer does, and returns its manifest.
    mutating func write(_ number: Int64, isStored: Bool = true) throws -> CheckpointManifest {
        var manifest = CheckpointManifest(number: number, job: "j", parallelism: 1, createdAt: 0, watermark: 0)
        manifest.splits = self.splits
        for piece in self.settled.freeze(&manifest, where: { _ in true }) {
            let (owner, id) = (SettledSplits.owner, piece.id)
            manifest.pieces.append(
                .init(owner: owner, checkpoint: id.checkpoint, index: id.index, name: piece.name, keyCount: 0)
            )
            manifest.blobs +=
                piece.isNew ? [try self.blob(of: piece)] : self.blobs.filter { $0.checkpoint == id.checkpoint }
        }
        self.settled.settle(number, isStored: isStored)
        guard isStored else { return manifest }
        try self.store.commit(manifest)
        self.blobs = manifest.blobs
        return manifest
    }

    private func blob(of piece: StatePiece) throws -> CheckpointManifest.Blob {
        var chunks: [[UInt8]] = []
        try piece.content?.encode { chunks.append($0) }
        let absorbed = piece.absorbed.flatMap { id in self.blobs.filter { $0.checkpoint == id.checkpoint } }
        return try self.store.writeBlob(of: SettledSplits.owner, checkpoint: piece.id.checkpoint, isSavepoint: false) {
            writer throws(CheckpointError) in
            for blob in absorbed { try self.store.copy(piece: 0, of: blob, to: writer, as: 0) }
            for chunk in chunks { try writer.append(chunk, ofPiece: 0) }
        }
    }
}

@Suite struct SettledSplitsTests {
    private func withCheckpoints(_ body: (inout Checkpoints) throws -> Void) throws {
        let directory = try LocalScratchSpace().makeDirectory(in: LocalScratchSpace.standardDirectory)
        defer { withExtendedLifetime(directory) {} }
        var checkpoints = Checkpoints(store: DiskCheckpointStore(disk: LocalDisk(), directory: directory.path))
        try body(&checkpoints)
    }

    @Test(arguments: Seeds.first(2)) func `every checkpoint has the splits of its time across aborts and restarts`(
        seed: UInt64
    ) throws {
        var random = SplitMix64(seed: seed)
        try self.withCheckpoints { run in
            for number in Int64(1)...40 {
                for _ in 0..<[0, 3, 40, 150][Int(random.next() % 4)] {
                    let split = Checkpoints.split(random.next() % 300, position: number)
                    if random.next() % 20 > 0 { run.splits.removeAll { $0.name == split.name } }
                    if random.next() % 4 > 0 { run.splits.append(split) }
                }
                if random.next() % 15 == 0 { run.settled = SettledSplits() }
                let isStored = random.next() % 4 > 0
                let stored = try run.write(number, isStored: isStored)
                guard isStored else { continue }

                let manifest = try run.store.manifest(number)
                let isEqual = Set(manifest.splits) == Set(run.splits) && manifest.splits.count == run.splits.count
                #expect(isEqual && manifest.pieces.isEmpty)
                #expect(run.store.holds(number, digest: stored.digest))
            }
        }
    }

    @Test func `splits that have not changed are not written again`() throws {
        try self.withCheckpoints { run in
            run.splits = (0..<500).map { Checkpoints.split($0) }
            _ = try run.write(1)
            run.splits[0] = Checkpoints.split(0, position: 2)
            _ = try run.write(2)
            run.splits[0] = Checkpoints.split(0, position: 3)

            let manifest = try run.write(3)

            #expect(manifest.splits == [run.splits[0]] && manifest.ownBlobs.isEmpty)
        }
    }

    @Test func `a missing piece is an error that names its file`() throws {
        try self.withCheckpoints { run in
            run.splits = (0..<100).map { Checkpoints.split($0) }
            let file = try #require(try run.write(1).blobs.first?.file)
            try LocalDisk().remove("\(run.store.directory)/blobs/\(file)")

            let result = Result { [store = run.store] in try store.manifest(1) }

            #expect("\(result)".hasPrefix("failure") && "\(result)".contains(file))
        }
    }
}
