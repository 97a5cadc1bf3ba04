private import CPlatform
private import Glibc
internal import PathCalls

/// An inotify instance, which reports the entries of directories that have changed.
final class DirectoryEvents {
    struct Event: Hashable {
        let watch: Int32

        /// The name of a file, or nil if a directory has changed.
        let name: [UInt8]?
    }

    private let descriptor: Int32
    private let permit: InotifyPermit
    private var buffer = [UInt8](repeating: 0, count: 16 << 10)

    /// The number of reads after which the events count as lost, so that a busy writer cannot prolong a scan.
    private static let readLimit = 64

    private static let mask: UInt32 = [
        IN_MODIFY, IN_ATTRIB, IN_CLOSE_WRITE, IN_CREATE, IN_DELETE, IN_MOVED_FROM, IN_MOVED_TO, IN_DELETE_SELF,
        IN_MOVE_SELF, IN_ONLYDIR, IN_EXCL_UNLINK,
    ].reduce(0) { (mask: UInt32, flag: Int32) in mask | UInt32(flag) }

    init() throws(WatchFailure) {
        guard let permit = InotifyPermit() else { throw .instances }
        let descriptor = inotify_init1(O_NONBLOCK | O_CLOEXEC)
        guard descriptor >= 0 else { throw .instances }
        (self.descriptor, self.permit) = (descriptor, permit)
    }

    deinit { close(self.descriptor) }

    /// Watches a directory, and throws if that fails or another machine could change it.
    func watch(_ path: String) throws(WatchFailure) -> Int32 {
        var failure = WatchFailure.transient
        let watch: Int32 = unsafe PathCalls.pass(path, failure: -1) { name in
            errno = 0
            guard unsafe weir_is_local_file_system(name) != 0 else {
                if errno == 0 { failure = .fileSystem(directory: path) }
                return -1
            }
            let watch = unsafe inotify_add_watch(self.descriptor, name, Self.mask)
            if watch < 0, errno == ENOSPC { failure = .watches }
            return watch
        }
        guard watch >= 0 else { throw failure }
        return watch
    }

    func remove(_ watch: Int32) { inotify_rm_watch(self.descriptor, watch) }

    /// Returns the events since the last call, or nil if some were lost.
    func take() -> Set<Event>? {
        var events: Set<Event> = []
        for _ in 0..<Self.readLimit {
            let capacity = self.buffer.count
            let count = unsafe read(self.descriptor, &self.buffer, capacity)
            guard count > 0 else { return errno == EAGAIN ? events : nil }
            var offset = 0
            while offset < count {
                let header = unsafe self.buffer.withUnsafeBytes {
                    unsafe $0.loadUnaligned(fromByteOffset: offset, as: inotify_event.self)
                }
                guard header.mask & UInt32(IN_Q_OVERFLOW) == 0 else { return nil }
                let start = offset + MemoryLayout<inotify_event>.size
                offset = start + Int(header.len)
                let bytes = self.buffer[start..<offset].prefix { $0 != 0 }
                let isFile = header.mask & UInt32(IN_ISDIR) == 0 && !bytes.isEmpty
                events.insert(Event(watch: header.wd, name: isFile ? Array(bytes) : nil))
            }
        }
        return nil
    }
}
