private import Environment
private import Glibc
private import Platform

/// The right to one inotify instance, which all Weir processes of a user take from a common, limited pool.
///
/// A permit is a bound name in the abstract socket namespace, which the kernel releases even if the process is killed.
/// The socket does not listen.
final class InotifyPermit {
    private let descriptor: Int32

    /// The kernel's default for `fs.inotify.max_user_instances`.
    private static let defaultInstanceCount = 128

    /// Half of the user's instances, which leaves the rest to other programs.
    static var limit: Int {
        let bytes = try? LocalDisk().openFile("/proc/sys/fs/inotify/max_user_instances").read(at: 0, count: 32)
        return (Int(String(decoding: bytes?.dropLast() ?? [], as: UTF8.self)) ?? self.defaultInstanceCount) / 2
    }

    /// Returns nil if all permits of the pool are taken.
    init?(pool: String = "weir-inotify-\(geteuid())", limit: Int = InotifyPermit.limit) {
        let descriptor = socket(AF_UNIX, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard descriptor >= 0 else { return nil }
        for number in 0..<limit {
            let error = Self.bind(descriptor, to: [0] + Array("\(pool)-\(number)".utf8))
            if error == EADDRINUSE { continue }
            guard error == 0 else { break }
            self.descriptor = descriptor
            return
        }
        close(descriptor)
        return nil
    }

    deinit { close(self.descriptor) }

    /// Returns 0 or an error number.
    private static func bind(_ descriptor: Int32, to name: [UInt8]) -> Int32 {
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        unsafe withUnsafeMutableBytes(of: &address.sun_path) { unsafe $0.copyBytes(from: name) }
        let length = socklen_t(MemoryLayout<sa_family_t>.size + name.count)
        return unsafe withUnsafePointer(to: address) { pointer in
            let generic = unsafe UnsafeRawPointer(pointer).assumingMemoryBound(to: sockaddr.self)
            return unsafe Glibc.bind(descriptor, generic, length) == 0 ? 0 : errno
        }
    }
}
