package import Environment
private import Glibc
private import Locks

/// An unnamed file that is written with system calls and read through a mapping.
///
/// A write through the mapping would kill the process if the disk were full. Only the written bytes may be read.
@safe package final class MappedScratchFile: Sendable {
    // SAFETY: the range is mapped before the object is shared, is unmapped last, and is only read.
    package nonisolated(unsafe) let contents: UnsafeRawBufferPointer

    /// The open file, or nil after the last write, because the mapping keeps it alive without a descriptor.
    private let file: Mutex<LocalFile?>

    package init(capacity: Int, in directory: String) throws(EnvironmentError) {
        try LocalDisk().createDirectory(directory)
        // A simulated disk cannot be mapped, so a simulation uses anonymous memory.
        let file = OperatingSystem.simulated == nil ? try LocalDisk().unnamedFile(in: directory) : nil
        let (access, flags) =
            file == nil ? (PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS) : (PROT_READ, MAP_SHARED)
        guard let start = unsafe mmap(nil, capacity, access, flags, file?.descriptor ?? -1, 0),
            unsafe start != MAP_FAILED
        else { throw .last("map a temporary file in '\(directory)'") }
        unsafe self.contents = UnsafeRawBufferPointer(start: start, count: capacity)
        self.file = Mutex(file)
    }

    deinit { unsafe munmap(UnsafeMutableRawPointer(mutating: self.contents.baseAddress), self.contents.count) }

    package func write(_ bytes: UnsafeRawBufferPointer, at offset: Int) throws(EnvironmentError) {
        guard OperatingSystem.simulated == nil else {
            let target = unsafe UnsafeMutableRawBufferPointer(mutating: self.contents)
            return unsafe UnsafeMutableRawBufferPointer(rebasing: target[offset...]).copyMemory(from: bytes)
        }
        guard let file = self.file.withLock({ $0 }) else { preconditionFailure("a finished file cannot be written") }
        try unsafe file.write(bytes, at: Int64(offset))
    }

    package func finishWriting() { self.file.withLock { $0 = nil } }

    /// Removes the file's pages from this process; they stay in the kernel's cache until it needs the memory.
    package func unmapPages() {
        let start = unsafe UnsafeMutableRawPointer(mutating: self.contents.baseAddress)
        _ = unsafe madvise(start, self.contents.count, MADV_DONTNEED)
    }
}
