private import Glibc
internal import PathCalls
internal import SimulationSwitch

/// The resources that this process has used so far.
package struct ProcessUsage: Hashable, Sendable {
    /// The current resident memory, including mapped files.
    package let residentBytes: Int64

    /// The peak of ``residentBytes``.
    package let residentBytesPeak: Int64

    /// The current memory that is not backed by a file, such as the heap, stacks and tables.
    package let anonymousBytes: Int64

    /// The user and system CPU time of all threads and of child processes that have exited.
    package let processorTime: Duration

    /// Returns the current anonymous memory usage in bytes, or 0 if the kernel does not report it.
    ///
    /// This reads `/proc/self/statm`, which is the cheapest source. The second of its seven fields counts all resident
    /// pages, and the third counts the file-backed pages. `process` selects another process than this one.
    package static func anonymousBytesNow(of process: Int32? = nil) -> Int64 {
        if let system = OperatingSystem.simulated { return system.anonymousBytes(of: process ?? system.processID) }
        let path = "/proc/\(process.map { String($0) } ?? "self")/statm"
        let pages = (TextFile.read(path) ?? "").utf8.split(separator: UInt8(ascii: " "))
            .compactMap { Int64(String(decoding: $0, as: UTF8.self)) }
        guard pages.count >= 3 else { return 0 }
        return max(0, pages[1] - pages[2]) * Int64(sysconf(Int32(_SC_PAGESIZE)))
    }

    /// Returns the sum of ``anonymousBytesNow(of:)`` over the children of a process.
    package static func anonymousBytesOfChildren(of process: Int32) -> Int64 {
        guard OperatingSystem.simulated == nil else { return 0 }
        let threads: [String] = (try? LocalDisk().list("/proc/\(process)/task")) ?? []
        return threads.flatMap { (TextFile.read("/proc/\(process)/task/\($0)/children") ?? "").split(separator: " ") }
            .compactMap { Int32($0) }.reduce(0) { $0 + self.anonymousBytesNow(of: $1) }
    }

    /// Returns the current usage.
    ///
    /// The memory values are 0 if the kernel does not report them.
    package static func current() -> ProcessUsage {
        let status = TextFile.read("/proc/self/status") ?? ""
        var own = rusage()
        var children = rusage()
        unsafe getrusage(__rusage_who_t(RUSAGE_SELF.rawValue), &own)
        unsafe getrusage(__rusage_who_t(RUSAGE_CHILDREN.rawValue), &children)
        let times = (OperatingSystem.simulated == nil ? [own, children] : []).flatMap { [$0.ru_utime, $0.ru_stime] }
        let time = times.reduce(Duration.zero) { sum, time in
            sum + .seconds(time.tv_sec) + .microseconds(Int64(time.tv_usec))
        }
        let resident = TextFile.kibibytes("VmRSS", in: status) ?? 0
        return ProcessUsage(
            residentBytes: resident,
            // The kernel updates the recorded peak only when memory usage falls.
            residentBytesPeak: max(resident, TextFile.kibibytes("VmHWM", in: status) ?? 0),
            anonymousBytes: TextFile.kibibytes("RssAnon", in: status) ?? 0,
            processorTime: time
        )
    }
}

/// A reader of the small text files that the kernel provides.
enum TextFile {
    /// An upper bound on the size of these files.
    private static let bytesLimit = 64 * 1_024

    /// Returns the contents of a file, or nil if it cannot be read.
    static func read(_ path: String) -> String? {
        let descriptor = PathCalls.open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return nil }
        defer { close(descriptor) }
        let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: self.bytesLimit, alignment: 1)
        defer { unsafe buffer.deallocate() }
        var filled = 0
        while filled < buffer.count {
            let count = unsafe Glibc.read(descriptor, buffer.baseAddress?.advanced(by: filled), buffer.count - filled)
            guard count > 0 else { break }
            filled += count
        }
        return unsafe String(decoding: buffer[0..<filled], as: UTF8.self)
    }

    /// Returns the value in bytes of a line such as `VmHWM: 1234 kB`.
    static func kibibytes(_ key: String, in text: String) -> Int64? {
        let start = Array((key + ":").utf8)
        for line in text.utf8.split(separator: UInt8(ascii: "\n")) where line.starts(with: start) {
            return Self.number(line.dropFirst(start.count)).map { $0 * 1_024 }
        }
        return nil
    }

    /// Returns the number at the start of a line, after any whitespace.
    private static func number(_ line: Substring.UTF8View) -> Int64? {
        let digits = line.drop { $0 == UInt8(ascii: " ") || $0 == UInt8(ascii: "\t") }
            .prefix { (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0) }
        return Int64(String(decoding: digits, as: UTF8.self))
    }
}
