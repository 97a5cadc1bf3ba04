import Environment
import Glibc
import PathCalls
import Simulation

/// The system calls of the files connector, which reach the folder `/files` of each machine.
final class UserFiles: SimulatedFiles, @unchecked Sendable {
    private struct Open {
        let file: any DiskFile
        let inode: MachineDisk.Inode
        let process: SimulatedProcess
        var isLocked = false
    }

    private unowned let kernel: Kernel
    private var opened: [Int32: Open] = [:]
    /// The last descriptor and inode number, which is far above the descriptors of the real process.
    private var lastNumber: Int32 = 1 << 20

    init(_ kernel: Kernel) { self.kernel = kernel }

    private var disk: MachineDisk { self.kernel.process.machine.disk }

    private func failing<Value>(_ path: String, _ body: () throws(EnvironmentError) -> Value) -> Value? {
        guard path == "/" || (path + "/").hasPrefix("/files/") else {
            errno = ENOSYS
            return nil
        }
        do { return try body() } catch {
            errno =
                switch error.reason {
                case .noSpace: ENOSPC
                case .notFound: ENOENT
                case .alreadyExists: EEXIST
                case .notPermitted: EACCES
                case .other(let code): code
                }
            return nil
        }
    }

    private func status(_ inode: MachineDisk.Inode, hasName: Bool) -> SimulatedStatus {
        self.lastNumber += 1
        inode.number = inode.number ?? Int(self.lastNumber)
        let (isDirectory, size) = (inode.entries != nil, inode.file.content.count)
        return SimulatedStatus(isDirectory: isDirectory, hasName: hasName, size: size, number: inode.number ?? 0)
    }

    func open(_ path: String, flags: Int32) -> Int32 {
        self.failing(path) { () throws(EnvironmentError) in
            let exists = (try? self.disk.existing(path, to: "open")) != nil
            let creates = flags & O_CREAT != 0 && (flags & O_EXCL != 0 || !exists)
            let file = creates ? try self.disk.createFile(path) : try self.disk.openFile(path)
            let inode = try self.disk.existing(path, to: "open")
            self.lastNumber += 1
            self.opened[self.lastNumber] = Open(file: file, inode: inode, process: self.kernel.process)
            return self.lastNumber
        } ?? -1
    }

    func makeDirectory(_ path: String) -> Int32 {
        self.failing(path) { () throws(EnvironmentError) in try self.disk.makeDirectory(path) } == nil ? -1 : 0
    }

    func remove(_ path: String) -> Int32 {
        self.failing(path) { () throws(EnvironmentError) in try self.disk.remove(path) } == nil ? -1 : 0
    }

    func rename(_ path: String, to newPath: String) -> Int32 {
        self.failing(path) { () throws(EnvironmentError) in try self.disk.rename(path, to: newPath) } == nil ? -1 : 0
    }

    func list(_ path: String) -> [String]? {
        self.failing(path) { () throws(EnvironmentError) in try self.disk.list(path) }
    }

    func status(of path: String) -> SimulatedStatus? {
        self.failing(path) { () throws(EnvironmentError) in
            self.status(try self.disk.existing(path, to: "examine"), hasName: true)
        }
    }

    private func using<Value>(_ descriptor: Int32, _ body: (Open) throws(EnvironmentError) -> Value) -> Value? {
        guard let open = self.opened[descriptor] else { preconditionFailure("the descriptor is not open") }
        return self.failing("/") { () throws(EnvironmentError) in try body(open) }
    }

    func status(of descriptor: Int32) -> SimulatedStatus? {
        self.using(descriptor) { open in
            self.status(open.inode, hasName: (try? self.disk.existing(open.file.path, to: "examine")) === open.inode)
        }
    }

    func read(_ descriptor: Int32, at offset: Int64, into buffer: UnsafeMutableRawBufferPointer) -> Int {
        self.using(descriptor) { open throws(EnvironmentError) in try unsafe open.file.read(at: offset, into: buffer) }
            ?? -1
    }

    func write(_ descriptor: Int32, _ bytes: UnsafeRawBufferPointer) -> Int {
        self.using(descriptor) { open throws(EnvironmentError) in
            try unsafe open.file.append(bytes)
            return bytes.count
        } ?? -1
    }

    func synchronize(_ descriptor: Int32) -> Int32 {
        self.using(descriptor) { open in
            self.disk.waitForSync()
            open.inode.file.synchronize()
            open.inode.durableEntries = open.inode.entries ?? [:]
            return 0
        } ?? -1
    }

    func lock(_ descriptor: Int32) -> Int32 {
        let inode = self.opened[descriptor]?.inode
        guard !self.opened.values.contains(where: { $0.isLocked && $0.inode === inode && $0.process.isRunning }) else {
            errno = EWOULDBLOCK
            return -1
        }
        self.opened[descriptor]?.isLocked = true
        return 0
    }

    func close(_ descriptor: Int32) { self.opened[descriptor] = nil }
}
