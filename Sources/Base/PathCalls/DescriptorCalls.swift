package import Glibc

/// Wrappers for the system calls on a file that ``PathCalls`` has opened, which a simulation replaces too.
package enum DescriptorCalls {
    package static func status(_ descriptor: Int32, _ status: inout stat) -> Int32 {
        if let files = PathCalls.simulated { return files.status(of: descriptor)?.store(in: &status) ?? -1 }
        return unsafe fstat(descriptor, &status)
    }

    package static func read(_ descriptor: Int32, at offset: Int64, into buffer: UnsafeMutableRawBufferPointer) -> Int {
        if let files = PathCalls.simulated { return unsafe files.read(descriptor, at: offset, into: buffer) }
        return unsafe pread(descriptor, buffer.baseAddress, buffer.count, off_t(offset))
    }

    package static func write(_ descriptor: Int32, _ bytes: UnsafeRawBufferPointer) -> Int {
        if let files = PathCalls.simulated { return unsafe files.write(descriptor, bytes) }
        return unsafe Glibc.write(descriptor, bytes.baseAddress, bytes.count)
    }

    package static func synchronize(_ descriptor: Int32) -> Int32 {
        PathCalls.simulated?.synchronize(descriptor) ?? fsync(descriptor)
    }

    /// Takes an exclusive lock without waiting.
    package static func lock(_ descriptor: Int32) -> Int32 {
        PathCalls.simulated?.lock(descriptor) ?? flock(descriptor, LOCK_EX | LOCK_NB)
    }

    package static func close(_ descriptor: Int32) {
        if let files = PathCalls.simulated { files.close(descriptor) } else { Glibc.close(descriptor) }
    }
}
