package import Environment
private import Glibc
internal import PathCalls

/// An array of 64-bit words in a memory-mapped file, which survives a crash of the process but not of the machine.
///
/// Isolation: any thread may access it, but each thread must use its own indices.
@safe
package final class MappedWords: Sendable {
    // SAFETY: mapped before the object is shared and unmapped last. Indices are checked, and no two threads use the
    // same one.
    private nonisolated(unsafe) let words: UnsafeMutablePointer<UInt64>
    private let count: Int

    /// Opens and maps the file, creating it zero-filled if it does not exist.
    package init(_ path: String, count: Int) throws(EnvironmentError) {
        if let address = try OperatingSystem.simulated?.mapWords(path, count: count),
            let start = unsafe UnsafeMutablePointer<UInt64>(bitPattern: address)
        {
            unsafe self.words = start
            self.count = count
            return
        }
        let descriptor = PathCalls.open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw .last("open '\(path)'") }
        defer { close(descriptor) }
        // Writing into a hole when the disk is full would crash the process.
        errno = posix_fallocate(descriptor, 0, 8 * count)
        guard errno == 0, let start = unsafe mmap(nil, 8 * count, PROT_READ | PROT_WRITE, MAP_SHARED, descriptor, 0),
            unsafe start != MAP_FAILED
        else { throw .last("map '\(path)'") }
        unsafe self.words = start.bindMemory(to: UInt64.self, capacity: count)
        self.count = count
    }

    deinit { if OperatingSystem.simulated == nil { unsafe munmap(self.words, 8 * self.count) } }

    /// Returns the address of a word, which stays valid until the process ends.
    package func permanentAddress(of place: Int) -> UInt {
        _ = unsafe Unmanaged.passRetained(self)
        return unsafe UInt(bitPattern: self.words + self.checked(place))
    }

    package subscript(place: Int) -> UInt64 {
        get { unsafe self.words[self.checked(place)] }
        set { unsafe self.words[self.checked(place)] = newValue }
    }

    private func checked(_ place: Int) -> Int {
        precondition((0..<self.count).contains(place), "the index must be within the file")
        return place
    }
}
