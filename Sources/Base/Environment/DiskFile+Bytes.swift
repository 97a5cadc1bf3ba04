extension DiskFile {
    package func append(_ bytes: [UInt8]) throws(EnvironmentError) {
        try unsafe bytes.withUnsafeBufferPointer { bytes throws(EnvironmentError) in
            try unsafe self.append(UnsafeRawBufferPointer(bytes))
        }
    }

    package func write(_ bytes: [UInt8], at offset: Int64) throws(EnvironmentError) {
        try unsafe bytes.withUnsafeBufferPointer { bytes throws(EnvironmentError) in
            try unsafe self.write(UnsafeRawBufferPointer(bytes), at: offset)
        }
    }

    /// Reads `count` bytes, or fewer if the file ends.
    package func read(at offset: Int64, count: Int) throws(EnvironmentError) -> [UInt8] {
        var failure: EnvironmentError?
        let bytes = unsafe [UInt8](unsafeUninitializedCapacity: count) { buffer, found in
            do throws(EnvironmentError) {
                found = try unsafe self.read(at: offset, into: UnsafeMutableRawBufferPointer(buffer))
            } catch {
                failure = error
            }
        }
        if let failure { throw failure }
        return bytes
    }
}
