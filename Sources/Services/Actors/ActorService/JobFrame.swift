/// An encoded `ActorFrame` that is addressed to the actors of a specific job.
///
/// Nodes switch to the next version of a program at different times. The new version must not connect to a node that
/// still runs the old version, because it would mistake that node's upgrade for a failure. A rejected frame is
/// retransmitted.
struct JobFrame {
    let job: UInt64
    let frame: [UInt8]

    /// The marker byte that distinguishes the encoding from a plain frame.
    ///
    /// The job ID follows as eight big-endian bytes.
    private static let marker: UInt8 = 0xFD
    private static let headerBytes: Int = 9

    var encoded: [UInt8] {
        var bytes = [Self.marker]
        bytes.reserveCapacity(Self.headerBytes + self.frame.count)
        for shift in stride(from: 56, through: 0, by: -8) { bytes.append(UInt8(truncatingIfNeeded: self.job >> shift)) }
        bytes.append(contentsOf: self.frame)
        return bytes
    }
}

extension JobFrame {
    /// Decodes a job frame.
    ///
    /// Returns nil for a plain frame, which is the format used as long as any node runs an earlier release.
    init?(_ bytes: [UInt8]) {
        guard bytes.first == Self.marker, bytes.count >= Self.headerBytes else { return nil }
        self.job = bytes[1..<Self.headerBytes].reduce(0) { $0 << 8 | UInt64($1) }
        self.frame = Array(bytes[Self.headerBytes...])
    }
}
