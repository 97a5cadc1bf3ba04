import ClusterCore
package import CoreTypes
import WireFormat

/// A checkpoint of a stream, and the nodes that have a copy of it.
///
/// The checkpoint exists if and only if it is recorded in the log. The state itself is stored in files on those nodes.
package struct StreamCheckpoint: Hashable, Sendable {
    package static let nameBytesLimit = 1_024
    package static let holdersLimit = 64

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
    package var holders: [ReplicaID]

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
        writer.append(UInt64(bitPattern: self.number))
        writer.append(self.digest)
        writer.append(self.holders, limit: Self.holdersLimit)
    }

    init?(_ reader: inout ByteReader) {
        guard let job = reader.read(UInt64.self), let stream = reader.readText(limit: Self.nameBytesLimit),
            let number = reader.read(UInt64.self), let digest = reader.read(UInt64.self),
            let holders = reader.readReplicas(limit: Self.holdersLimit)
        else { return nil }
        self.init(job: job, stream: stream, number: Int64(bitPattern: number), digest: digest, holders: holders)
    }
}
