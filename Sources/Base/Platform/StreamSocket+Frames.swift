/// Messages that follow their length, which has four bytes.
extension StreamSocket {
    package func writeFrame(_ bytes: [UInt8]) -> Bool {
        let frame = (0..<4).map { UInt8(truncatingIfNeeded: min(bytes.count, Int(UInt32.max)) >> (8 * $0)) } + bytes
        return unsafe frame.withUnsafeBytes { (try? unsafe self.write([$0])) != nil }
    }

    /// Reads a frame, or returns nil if the connection has ended or the frame is too long.
    package func readFrame(limit: Int) -> [UInt8]? {
        guard let count = self.read(count: 4)?.reversed().reduce(0, { $0 << 8 | Int($1) }), count <= limit else {
            return nil
        }
        return self.read(count: count)
    }

    private func read(count: Int) -> [UInt8]? {
        var bytes = [UInt8](repeating: 0, count: count)
        var filled = 0
        while filled < count {
            let received = unsafe bytes.withUnsafeMutableBytes { buffer in
                let rest = unsafe UnsafeMutableRawBufferPointer(rebasing: buffer[filled...])
                return (try? unsafe self.read(into: rest, then: UnsafeMutableRawBufferPointer(start: nil, count: 0)))
                    ?? 0
            }
            guard received > 0 else { return nil }
            filled += received
        }
        return bytes
    }
}
