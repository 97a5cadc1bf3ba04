import CoreTypes
import Environment
import Testing

@testable import Storage

/// A disk with some durable checkpoints, numbered from 1.
struct StoreWorld {
    let disk = CrashingDisk(["state", "state/job"])
    let store: DiskCheckpointStore

    init(_ states: [TestState]) throws {
        self.store = DiskCheckpointStore(disk: self.disk, directory: "state/job")
        for state in states { try state.write(to: self.store) }
    }

    /// Returns the path of the only blob.
    ///
    /// The store must have exactly one.
    func onlyBlob() throws -> String {
        let names = try self.disk.list("state/job/blobs")
        #expect(names.count == 1)
        return "state/job/blobs/\(names[0])"
    }

    func content() throws -> [UInt8]? { self.disk.content(try self.onlyBlob()) }
}

/// The content of a checkpoint: a list of pieces for each subtask.
///
/// Each piece consists of chunks, and was written by this checkpoint or an earlier one.
struct TestState {
    struct Piece {
        let checkpoint: Int64
        let index: Int
        let chunks: [[UInt8]]

        var name: String { "piece \(self.checkpoint)/\(self.index)" }
    }

    let number: Int64
    var isSavepoint = false
    var parts: [[Piece]]

    /// Returns a state with one piece that consists of these chunks.
    static func single(_ chunks: [[UInt8]], index: Int = 0) -> TestState {
        TestState(number: 1, parts: [[Piece(checkpoint: 1, index: index, chunks: chunks)]])
    }

    static func random(_ number: Int64, after base: TestState? = nil, _ random: inout SplitMix64) -> TestState {
        var state = TestState(number: number, parts: [])
        let isSharing = base?.isSavepoint == false
        for subtask in 0..<(base?.parts.count ?? random.next(in: 1..<4)) {
            let kept = isSharing ? base?.parts[subtask].filter { _ in random.chance(percent: 60) } ?? [] : []
            let new = (0..<random.next(in: 1..<4)).map { index in
                let chunks = (0..<random.next(in: 1..<3)).map { _ in Self.chunk(&random) }
                return Piece(checkpoint: number, index: index, chunks: chunks)
            }
            // The first piece is always new, and the pieces of one checkpoint keep their order.
            state.parts.append([new[0]] + kept + new.dropFirst())
        }
        return state
    }

    /// Returns a series of checkpoints, each of which shares pieces with the previous one.
    static func series(_ count: Int, _ random: inout SplitMix64) -> [TestState] {
        var states: [TestState] = []
        for number in 1...Int64(count) {
            var state = Self.random(number, after: states.last, &random)
            state.isSavepoint = random.chance(percent: 25)
            states.append(state)
        }
        return states
    }

    private static func chunk(_ random: inout SplitMix64) -> [UInt8] {
        let length = random.next(in: 0..<300)
        let step = UInt8(random.next(in: 0..<4))
        return (0..<length).map { UInt8(truncatingIfNeeded: $0) &* step }
    }

    private static func owner(_ subtask: Int) -> StateOwner { StateOwner(operatorID: "window", subtask: subtask) }

    func write(to store: some CheckpointStore) throws {
        var manifest = CheckpointManifest(number: self.number, job: "job", parallelism: 1, createdAt: 0, watermark: 0)
        manifest.isSavepoint = self.isSavepoint
        for (subtask, pieces) in self.parts.enumerated() {
            let owner = Self.owner(subtask)
            let blob = try store.writeBlob(of: owner, checkpoint: self.number, isSavepoint: self.isSavepoint) {
                (writer) throws(CheckpointError) in
                for piece in pieces where piece.checkpoint == self.number {
                    for chunk in piece.chunks { try writer.append(chunk, ofPiece: piece.index) }
                }
            }
            manifest.blobs.append(blob)
            for piece in pieces {
                manifest.pieces.append(
                    CheckpointManifest.Piece(
                        owner: owner,
                        checkpoint: piece.checkpoint,
                        index: piece.index,
                        name: piece.name,
                        keyCount: 0
                    )
                )
            }
            for number in Set(pieces.map(\.checkpoint)).subtracting([self.number]).sorted() {
                let known = try store.manifest(self.number - 1).blobs
                manifest.blobs += known.filter { $0.owner == owner && $0.checkpoint == number }
            }
        }
        try store.commit(manifest)
    }

    /// Returns whether the stored checkpoint contains exactly this state.
    func isWhole(in store: DiskCheckpointStore) throws -> Bool {
        let manifest = try store.manifest(self.number)
        for (subtask, pieces) in self.parts.enumerated() {
            var reader = CheckpointReader(of: Self.owner(subtask), in: manifest, of: store)
            var found: [[UInt8]] = []
            while let next = try reader.next() { found.append(next.chunk) }
            let rest = pieces.dropFirst().sorted { ($0.checkpoint, $0.index) < ($1.checkpoint, $1.index) }
            guard found == (pieces.prefix(1) + rest).flatMap(\.chunks) else { return false }
        }
        return manifest.isSavepoint == self.isSavepoint
    }
}
