import ClusterCore
package import CoreTypes
package import WireFormat

/// A checkpoint of a stream, and the nodes that have a copy of it.
///
/// The checkpoint exists if and only if it is recorded in the log. The state itself is stored in files on those nodes.
package struct StreamCheckpoint: Hashable, Sendable {
    package static let nameBytesLimit = 1_024
    package static let holdersLimit = 64

    /// The maximum number of shares, which is the maximum parallelism of a stream.
    package static let sharesLimit = 128

    /// The bit of an encoded number that announces shares, which only ``JobCatalog/sharesVersion`` can read.
    private static let sharesFlag: UInt64 = 1 << 63

    /// The job that wrote the checkpoint.
    ///
    /// A job that resumes from another job starts with that job's checkpoints.
    package var job: UInt64

    /// The name of the stream in the program.
    package var stream: String

    /// The number of the checkpoint.
    ///
    /// Numbers increase within a stream.
    package var number: Int64

    /// A hash of the checkpoint's manifest.
    ///
    /// A checkpoint with the same number but a different hash was abandoned.
    package var digest: UInt64

    /// The nodes that have the manifest, and the files that are in no share.
    package var holders: [ReplicaID]

    /// The files of each worker by its index, or nothing if one process has written all files.
    package var shares: [CheckpointShare] = []

    package init(job: UInt64, stream: String, number: Int64, digest: UInt64, holders: [ReplicaID] = []) {
        self.job = job
        self.stream = stream
        self.number = number
        self.digest = digest
        self.holders = holders
    }

    func append(to writer: inout ByteWriter) {
        writer.append(self.job)
        writer.append(counted: self.stream.utf8)
        writer.append(UInt64(bitPattern: self.number) | (self.shares.isEmpty ? 0 : Self.sharesFlag))
        writer.append(self.digest)
        writer.append(self.holders, limit: Self.holdersLimit)
        guard !self.shares.isEmpty else { return }
        writer.append(UInt32(self.shares.count))
        for share in self.shares {
            writer.append(share.digest)
            writer.append(share.writer)
            writer.append(share.holders, limit: Self.holdersLimit)
        }
    }

    init?(_ reader: inout ByteReader) {
        guard let job = reader.read(UInt64.self), let stream = reader.readText(limit: Self.nameBytesLimit),
            let number = reader.read(UInt64.self), let digest = reader.read(UInt64.self),
            let holders = reader.readReplicas(limit: Self.holdersLimit)
        else { return nil }
        self.init(job: job, stream: stream, number: Int64(number & ~Self.sharesFlag), digest: digest, holders: holders)
        guard number & Self.sharesFlag != 0 else { return }
        guard let count = reader.read(UInt32.self), (1...Self.sharesLimit).contains(Int(count)) else { return nil }
        for _ in 0..<count {
            guard let digest = reader.read(UInt64.self), let writer = reader.readReplica(),
                let holders = reader.readReplicas(limit: Self.holdersLimit)
            else { return nil }
            self.shares.append(CheckpointShare(digest: digest, writer: writer, holders: holders))
        }
    }

    /// The holders of the manifest and of each share; a restore needs one node of each list.
    package var holderSets: [[ReplicaID]] { [self.holders] + self.shares.map(\.holders) }

    /// The nodes that have any part of the checkpoint.
    package var nodes: [ReplicaID] {
        self.holders + Set(self.shares.flatMap(\.holders)).subtracting(self.holders).sorted()
    }

    /// Returns only the places of the shares, with the nodes that are up first.
    package func placement(among nodes: [ReplicaID]) -> StreamCheckpoint {
        var placement = StreamCheckpoint(job: self.job, stream: self.stream, number: 0, digest: 0)
        placement.shares = self.shares.map { share in
            let holders =
                share.holders.filter { $0 == share.writer } + share.holders.filter { $0 != share.writer }.sorted()
            let ordered = holders.filter(nodes.contains) + holders.filter { !nodes.contains($0) }
            return CheckpointShare(digest: 0, writer: share.writer, holders: ordered)
        }
        return placement
    }

    /// The form in which processes send a checkpoint to each other.
    package var bytes: [UInt8] {
        var writer = ByteWriter()
        self.append(to: &writer)
        return writer.bytes
    }

    package init(_ bytes: [UInt8]) throws(MessageError) {
        var reader = ByteReader(bytes[...])
        guard let checkpoint = Self(&reader), reader.count == 0 else { throw .invalid("a checkpoint", offset: 0) }
        self = checkpoint
    }
}

/// The files that one worker has contributed to a checkpoint: the state and the pending output of its subtasks.
package struct CheckpointShare: Hashable, Sendable {
    /// A hash of the list of the files.
    package var digest: UInt64

    /// The node on which the worker ran.
    package var writer: ReplicaID

    /// The nodes that have all of the files.
    package var holders: [ReplicaID]

    package init(digest: UInt64, writer: ReplicaID, holders: [ReplicaID]) {
        (self.digest, self.writer, self.holders) = (digest, writer, holders)
    }
}
