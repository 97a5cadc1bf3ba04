package import ConnectorKit

/// The records of one writer of a sink that a checkpoint keeps for a later one to deliver.
///
/// They are stored as state, in a blob of ``RecordEntries``, so every copy of the checkpoint has them.
package struct KeptOutput: Hashable, Sendable {
    package let sink: String
    package let writer: Int

    /// The number of times that the keys have been redistributed among the writers since the records were written.
    package let age: Int

    /// A hash of what determines the writer of a key in the run that took the checkpoint.
    package let layout: Int64
    package var newest: Int64 = .min
    package var count: Int64 = 0

    fileprivate static let prefix: String = "(kept output) "

    package init(sink: String, writer: Int, age: Int, layout: Int64) {
        self.sink = sink
        self.writer = writer
        self.age = age
        self.layout = layout
    }

    package var owner: StateOwner {
        StateOwner(operatorID: "\(Self.prefix)\(self.age) \(self.sink)", subtask: self.writer)
    }

    fileprivate var row: [String] {
        [self.sink] + [Int64(self.writer), Int64(self.age), self.layout, self.newest, self.count].map { String($0) }
    }

    /// Passes the records to `receive` in blocks, and throws unless the blob has all of them.
    package func read(
        in manifest: CheckpointManifest,
        of store: any BlobStore,
        _ receive: (OutputBlock) throws -> Void
    ) throws {
        var reader = CheckpointReader(of: self.owner, in: manifest, of: store)
        var count: Int64 = 0
        let block = OutputBlock()
        while let chunk = try reader.next()?.chunk {
            var entries = RecordEntries.Reader(chunk)
            block.removeAll()
            while (try? entries.next(into: block)) == true { count += 1 }
            try receive(block)
        }
        guard count == self.count else {
            throw CheckpointError.damaged(self.owner.operatorID, "it has \(count) records instead of \(self.count)")
        }
    }
}

extension StateOwner {
    package var isKeptOutput: Bool { self.operatorID.hasPrefix(KeptOutput.prefix) }
}

extension CheckpointManifest {
    /// The kept output, in which the records of an earlier layout come first.
    package var keptOutput: [KeptOutput] {
        self[.keptOutput].map { row in
            let (writer, age) = (Int(UInt16(row[1]) ?? 0), Int(UInt32(row[2]) ?? 0))
            var kept = KeptOutput(sink: row[0], writer: writer, age: age, layout: Int64(row[3]) ?? 0)
            (kept.newest, kept.count) = (Int64(row[4]) ?? 0, Int64(UInt32(row[5]) ?? 0))
            return kept
        }
        .sorted { $0.age > $1.age }
    }

    package mutating func add(_ kept: KeptOutput, in blob: Blob) {
        self[.keptOutput].append(kept.row)
        self.blobs.append(blob)
        self.pieces.append(
            Piece(owner: kept.owner, checkpoint: blob.checkpoint, index: 0, name: "records", keyCount: 0)
        )
    }

    /// Adds the selected kept output of another manifest.
    package mutating func addKeptOutput(of other: Self, where isSelected: (KeptOutput) -> Bool = { _ in true }) {
        let owners = Set(other.keptOutput.filter(isSelected).map(\.owner))
        self[.keptOutput] += other.keptOutput.filter(isSelected).map(\.row)
        self.blobs += other.blobs.filter { owners.contains($0.owner) }
        self.pieces += other.pieces.filter { owners.contains($0.owner) }
    }

    /// A manifest of the same checkpoint that has no content.
    package var blank: Self {
        var blank = Self(
            number: self.number,
            job: self.job,
            parallelism: self.parallelism,
            createdAt: self.createdAt,
            watermark: self.watermark
        )
        blank.isSavepoint = self.isSavepoint
        return blank
    }
}
