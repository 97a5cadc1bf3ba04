import CoreTypes
package import Environment
import Glibc
import Platform
import Simulation

/// The file system of a machine, which keeps only synced names and bytes for certain when the power fails.
package final class MachineDisk: Disk, @unchecked Sendable {
    final class Inode {
        /// The entries of a directory, or nil for a file.
        var entries: [Substring: Inode]?
        var durableEntries: [Substring: Inode] = [:]
        var file = SimulatedDisk.File()
        var mappedAddress: UInt?
        /// The inode number, which is assigned when it is first needed.
        var number: Int?

        init(isDirectory: Bool) { self.entries = isDirectory ? [:] : nil }
    }

    /// The number of faults that currently fill the disk, so that nothing can be created or extended.
    package var fillCount = 0
    var scheduler: Scheduler?
    private let root = Inode(isDirectory: true)

    private static let syncMicroseconds = 200..<4_000

    private static func names(in path: String) -> [Substring] {
        path.utf8.split(separator: UInt8(ascii: "/")).map { Substring($0) }.filter { $0 != "." }
    }

    private func find(_ names: some Sequence<Substring>) -> Inode? { names.reduce(self.root) { $0?.entries?[$1] } }

    func existing(_ path: String, to action: String) throws(EnvironmentError) -> Inode {
        guard let inode = self.find(Self.names(in: path)) else { throw .system("\(action) '\(path)'", code: ENOENT) }
        return inode
    }

    private func place(of path: String, to action: String) throws(EnvironmentError) -> (Inode, Substring) {
        let names = Self.names(in: path)
        guard let name = names.last, let parent = self.find(names.dropLast()), parent.entries != nil else {
            throw .system("\(action) '\(path)'", code: ENOENT)
        }
        return (parent, name)
    }

    fileprivate func requireSpace(to attempt: @autoclosure () -> String) throws(EnvironmentError) {
        guard self.fillCount == 0 else { throw .system(attempt(), code: ENOSPC) }
    }

    func waitForSync() { self.scheduler?.pause(microseconds: Self.syncMicroseconds) }

    package func createDirectory(_ path: String) throws(EnvironmentError) {
        self.scheduler?.preempt()
        var parent = self.root
        for name in Self.names(in: path) {
            if parent.entries?[name] == nil {
                try self.requireSpace(to: "create the directory '\(path)'")
                parent.entries?[name] = Inode(isDirectory: true)
                parent.durableEntries = parent.entries ?? [:]
            }
            guard let child = parent.entries?[name], child.entries != nil else {
                throw .system("create the directory '\(path)'", code: EEXIST)
            }
            parent = child
        }
    }

    /// Creates one directory, whose name is not durable yet.
    func makeDirectory(_ path: String) throws(EnvironmentError) {
        self.scheduler?.preempt()
        let (parent, name) = try self.place(of: path, to: "create")
        guard parent.entries?[name] == nil else { throw .system("create '\(path)'", code: EEXIST) }
        try self.requireSpace(to: "create the directory '\(path)'")
        parent.entries?[name] = Inode(isDirectory: true)
    }

    package func createFile(_ path: String) throws(EnvironmentError) -> any DiskFile {
        self.scheduler?.preempt()
        let (parent, name) = try self.place(of: path, to: "create")
        guard parent.entries?[name] == nil else { throw .system("create '\(path)'", code: EEXIST) }
        let inode = Inode(isDirectory: false)
        parent.entries?[name] = inode
        return OpenFile(path: path, inode, on: self)
    }

    package func createUnnamedFile(in directory: String) -> any DiskFile {
        OpenFile(path: directory, Inode(isDirectory: false), on: self)
    }

    package func openFile(_ path: String) throws(EnvironmentError) -> any DiskFile {
        self.scheduler?.preempt()
        return OpenFile(path: path, try self.existing(path, to: "open"), on: self)
    }

    package func rename(_ path: String, to newPath: String) throws(EnvironmentError) {
        self.scheduler?.preempt()
        let inode = try self.existing(path, to: "rename")
        let (oldParent, oldName) = try self.place(of: path, to: "rename")
        let (parent, name) = try self.place(of: newPath, to: "rename '\(path)' to")
        guard parent.entries?[name]?.entries?.isEmpty != false else {
            throw .system("rename '\(path)' to '\(newPath)'", code: ENOTEMPTY)
        }
        oldParent.entries?[oldName] = nil
        parent.entries?[name] = inode
    }

    package func link(_ path: String, to newPath: String) throws(EnvironmentError) {
        self.scheduler?.preempt()
        let (inode, (parent, name)) = (try self.existing(path, to: "link"), try self.place(of: newPath, to: "link"))
        guard parent.entries?[name] == nil else { throw .system("link '\(newPath)'", code: EEXIST) }
        parent.entries?[name] = inode
    }

    package func remove(_ path: String) throws(EnvironmentError) {
        self.scheduler?.preempt()
        guard try self.existing(path, to: "remove").entries?.isEmpty != false else {
            throw .system("remove '\(path)'", code: ENOTEMPTY)
        }
        let (parent, name) = try self.place(of: path, to: "remove")
        parent.entries?[name] = nil
    }

    package func list(_ directory: String) throws(EnvironmentError) -> [String] {
        self.scheduler?.preempt()
        guard let entries = try self.existing(directory, to: "list").entries else {
            throw .system("list '\(directory)'", code: ENOTDIR)
        }
        return entries.keys.map(String.init).sorted()
    }

    package func synchronizeDirectory(_ path: String) throws(EnvironmentError) {
        let directory = try self.existing(path, to: "open")
        self.waitForSync()
        directory.durableEntries = directory.entries ?? [:]
    }

    func mapWords(_ path: String, count: Int) throws(EnvironmentError) -> UInt {
        _ = try? self.createFile(path)
        let inode = try self.existing(path, to: "open")
        if let address = inode.mappedAddress { return address }
        try self.requireSpace(to: "map '\(path)'")
        let address = unsafe UInt(bitPattern: calloc(count, 8))
        inode.mappedAddress = address
        return address
    }

    // MARK: Faults and inspection

    func losePower(_ random: inout SplitMix64) {
        var pending = [self.root]
        while let inode = pending.popLast() {
            inode.file.losePower(&random)
            guard let entries = inode.entries else { continue }
            for name in Set(entries.keys).union(inode.durableEntries.keys).sorted() {
                if random.chance(percent: 50) { inode.durableEntries[name] = entries[name] }
                if let child = inode.durableEntries[name] { pending.append(child) }
            }
            inode.entries = inode.durableEntries
        }
    }

    /// Returns the sorted paths of all files below a directory.
    package func files(in directory: String) -> [String] {
        let entries = self.find(Self.names(in: directory))?.entries ?? [:]
        return entries.sorted { $0.key < $1.key }.flatMap { name, inode in
            inode.entries == nil ? ["\(directory)/\(name)"] : self.files(in: "\(directory)/\(name)")
        }
    }

    /// Stores a file and its directories durably, even on a full disk.
    package func putFile(_ path: String, _ bytes: [UInt8]) {
        var parent = self.root
        for name in Self.names(in: path).dropLast() {
            let child = parent.entries?[name] ?? Inode(isDirectory: true)
            parent.entries?[name] = child
            parent.durableEntries[name] = child
            parent = child
        }
        self[path] = bytes
    }

    /// The bytes of a file; setting them is durable at once, and works on a full disk.
    package subscript(path: String) -> [UInt8]? {
        get { self.find(Self.names(in: path))?.file.content }
        set {
            guard let (parent, name) = try? self.place(of: path, to: "write") else { return }
            let inode = parent.entries?[name] ?? Inode(isDirectory: false)
            inode.file = SimulatedDisk.File()
            inode.file.write(newValue ?? [], at: 0)
            inode.file.synchronize()
            parent.entries?[name] = newValue == nil ? nil : inode
            parent.durableEntries[name] = parent.entries?[name]
        }
    }
}

private final class OpenFile: DiskFile, @unchecked Sendable {
    let path: String
    private let inode: MachineDisk.Inode
    private let disk: MachineDisk

    init(path: String, _ inode: MachineDisk.Inode, on disk: MachineDisk) {
        self.path = path
        self.inode = inode
        self.disk = disk
    }

    var size: Int64 { Int64(self.inode.file.content.count) }

    func append(_ bytes: UnsafeRawBufferPointer) throws(EnvironmentError) {
        try unsafe self.write(bytes, at: self.size)
    }

    func write(_ bytes: UnsafeRawBufferPointer, at offset: Int64) throws(EnvironmentError) {
        let count = bytes.count
        guard count > 0 else { return }
        if offset + Int64(count) > self.size {
            try self.disk.requireSpace(to: "write \(count) bytes to '\(self.path)'")
        }
        self.inode.file.write(unsafe Array(bytes), at: Int(offset))
    }

    func discard(_ range: Range<Int64>) {}

    func read(at offset: Int64, into buffer: UnsafeMutableRawBufferPointer) throws(EnvironmentError) -> Int {
        guard self.inode.entries == nil else { throw .system("read '\(self.path)'", code: EISDIR) }
        let bytes = self.inode.file.content.dropFirst(Int(offset)).prefix(buffer.count)
        unsafe bytes.withUnsafeBytes { unsafe buffer.copyMemory(from: $0) }
        return bytes.count
    }

    func synchronize() {
        self.disk.waitForSync()
        self.inode.file.synchronize()
    }
}
