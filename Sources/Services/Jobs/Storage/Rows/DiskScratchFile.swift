package import Environment
internal import RowState

/// An unnamed file to which an operator spills its state.
///
/// It is deleted even if the process is killed.
package final class DiskScratchFile: ScratchFile {
    private struct Truncated: Error, CustomStringConvertible {
        var description: String { "the spill file is shorter than the data that was written to it" }
    }

    private let file: any DiskFile

    package init(disk: any Disk, directory: String) throws(EnvironmentError) {
        try disk.createDirectory(directory)
        self.file = try disk.createUnnamedFile(in: directory)
    }

    package func read(into bytes: UnsafeMutableRawBufferPointer, at offset: Int64) throws {
        var filled = 0
        while filled < bytes.count {
            let rest = unsafe UnsafeMutableRawBufferPointer(rebasing: bytes[filled...])
            let count = try unsafe self.file.read(at: offset + Int64(filled), into: rest)
            guard count > 0 else { throw Truncated() }
            filled += count
        }
    }

    package func write(_ bytes: UnsafeRawBufferPointer, at offset: Int64) throws {
        try unsafe self.file.write(bytes, at: offset)
    }
}
