import ConnectorKit
import Environment
import Locks
import Platform
import Storage
import Testing

@testable import JobExecution

/// Writes of records that await delivery while the disk is full.
@Suite struct RetryingDiskTests {
    private let path = "/tmp/weir-patient-\(UInt64.random(in: 0 ... .max))"

    @Test func `records that do not fit are written once there is space, each once`() throws {
        let full = CrampedDisk(refusals: 3)
        let disk = RetryingDisk(full) { false }
        let block = OutputBlock()
        for number in 0..<1_000 {
            unsafe Array("record \(number)".utf8).withUnsafeBytes { bytes in
                unsafe block.append(key: nil, value: bytes, timestamp: nil)
            }
        }

        let writer = try RecordFileWriter(path: self.path, on: disk)
        try writer.append(block, from: 0)
        try writer.finish()
        let read = OutputBlock()
        var reader = RecordFileReader(paths: [self.path], on: LocalDisk())
        try reader.read(into: read)
        try LocalDisk().remove(self.path)

        #expect(full.refusals == 0)
        #expect(read.count == 1_000)
        #expect(disk.hindrance == nil)
    }

    @Test func `a failed stream does not wait for disk space`() {
        let disk = RetryingDisk(CrampedDisk(refusals: .max)) { nil }

        #expect(throws: EnvironmentError.self) { try disk.createFile(self.path) }
    }
}

/// A disk that is full for a number of calls.
///
/// A refused write still stores the first half of its bytes.
private final class CrampedDisk: Disk {
    private let disk = LocalDisk()
    private let left: Mutex<Int>

    init(refusals: Int) { self.left = Mutex(refusals) }

    var refusals: Int { self.left.withLock { $0 } }

    fileprivate func takeRefusal() -> EnvironmentError? {
        self.left.withLock { left in
            guard left > 0 else { return nil }
            left -= 1
            return EnvironmentError("write", reason: .noSpace, detail: "injected fault")
        }
    }

    func createFile(_ path: String) throws(EnvironmentError) -> any DiskFile {
        if let refusal = self.takeRefusal() { throw refusal }
        return CrampedFile(try self.disk.createFile(path), disk: self)
    }

    func createDirectory(_ path: String) throws(EnvironmentError) { try self.disk.createDirectory(path) }
    func createUnnamedFile(in directory: String) throws(EnvironmentError) -> any DiskFile {
        try self.disk.createUnnamedFile(in: directory)
    }
    func openFile(_ path: String) throws(EnvironmentError) -> any DiskFile { try self.disk.openFile(path) }
    func rename(_ path: String, to newPath: String) throws(EnvironmentError) {
        try self.disk.rename(path, to: newPath)
    }
    func remove(_ path: String) throws(EnvironmentError) { try self.disk.remove(path) }
    func list(_ directory: String) throws(EnvironmentError) -> [String] { try self.disk.list(directory) }
    func synchronizeDirectory(_ path: String) throws(EnvironmentError) { try self.disk.synchronizeDirectory(path) }
}

private final class CrampedFile: DiskFile {
    private let file: any DiskFile
    private let disk: CrampedDisk

    init(_ file: any DiskFile, disk: CrampedDisk) {
        self.file = file
        self.disk = disk
    }

    var path: String { self.file.path }
    var size: Int64 { get throws(EnvironmentError) { try self.file.size } }

    func append(_ bytes: UnsafeRawBufferPointer) throws(EnvironmentError) {
        try unsafe self.write(bytes, at: self.size)
    }

    func write(_ bytes: UnsafeRawBufferPointer, at offset: Int64) throws(EnvironmentError) {
        guard let refusal = self.disk.takeRefusal() else { return try unsafe self.file.write(bytes, at: offset) }
        try unsafe self.file.write(UnsafeRawBufferPointer(rebasing: bytes.prefix(bytes.count / 2)), at: offset)
        throw refusal
    }

    func discard(_ range: Range<Int64>) { self.file.discard(range) }

    func read(at offset: Int64, into buffer: UnsafeMutableRawBufferPointer) throws(EnvironmentError) -> Int {
        try unsafe self.file.read(at: offset, into: buffer)
    }

    func synchronize() throws(EnvironmentError) { try self.file.synchronize() }
}
