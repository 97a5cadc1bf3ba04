/// An encoded `ActorFrame` that only the actors of one job accept.
///
/// Nodes switch to the next version of a program at different moments. The new version must not connect to the old one
/// on another node, because it would see that node's switch as a loss. A refused frame is sent again.
struct JobFrame {
    let job: UInt64
    let frame: [UInt8]

    /// The first byte of the encoding, with which no plain frame starts.
    ///
    /// The job follows as eight big-endian bytes.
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
    /// Returns nil for a plain frame, which nodes send while the cluster has a node of an earlier release.
    init?(_ bytes: [UInt8]) {
        guard bytes.first == Self.marker, bytes.count >= Self.headerBytes else { return nil }
        self.job = bytes[1..<Self.headerBytes].reduce(0) { $0 << 8 | UInt64($1) }
        self.frame = Array(bytes[Self.headerBytes...])
    }
}
