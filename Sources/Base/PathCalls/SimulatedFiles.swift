internal import Glibc
internal import SimulationSwitch

/// The files of a simulated process, whose calls report failure as the C functions do.
package protocol SimulatedFiles: Sendable {
    func open(_ path: String, flags: Int32) -> Int32
    func makeDirectory(_ path: String) -> Int32
    func remove(_ path: String) -> Int32
    func rename(_ path: String, to newPath: String) -> Int32
    func list(_ path: String) -> [String]?
    func status(of path: String) -> SimulatedStatus?

    func status(of descriptor: Int32) -> SimulatedStatus?
    func read(_ descriptor: Int32, at offset: Int64, into buffer: UnsafeMutableRawBufferPointer) -> Int
    func write(_ descriptor: Int32, _ bytes: UnsafeRawBufferPointer) -> Int
    func synchronize(_ descriptor: Int32) -> Int32
    func lock(_ descriptor: Int32) -> Int32
    func close(_ descriptor: Int32)
}

/// The metadata of a simulated file or directory.
package struct SimulatedStatus {
    private let isDirectory: Bool
    private let hasName: Bool
    private let size: Int
    private let number: Int

    package init(isDirectory: Bool, hasName: Bool, size: Int, number: Int) {
        (self.isDirectory, self.hasName, self.size, self.number) = (isDirectory, hasName, size, number)
    }

    func store(in status: inout stat) -> Int32 {
        (status.st_mode, status.st_nlink) = (self.isDirectory ? S_IFDIR : S_IFREG, self.hasName ? 1 : 0)
        (status.st_size, status.st_ino) = (off_t(self.size), ino_t(self.number))
        return 0
    }
}

extension PathCalls {
    // SAFETY: it is written once, before the process starts its second thread.
    private nonisolated(unsafe) static var installed: (any SimulatedFiles)?

    package static var simulated: (any SimulatedFiles)? { unsafe SimulationSwitch.isOn ? self.installed : nil }

    package static func simulate(with files: any SimulatedFiles) { unsafe self.installed = files }
}
