internal import Columns
internal import Environment
internal import Locks
internal import Platform
package import ViewSnapshots

extension RunSpace {
    /// Creates a space whose runs move to a spill directory if they exceed the memory.
    package convenience init(memoryBytes: Int, spillDirectory: String) {
        self.init(memoryBytes: memoryBytes / 4 * 3, disk: SpilledRuns(spillDirectory, mappedBytes: memoryBytes / 4))
    }
}

/// The mapped files of the runs of one ``RunSpace``.
private final class SpilledRuns: RunDisk {
    private struct Entry { weak var file: MappedScratchFile? }

    private final class File: RunFile {
        private let base: MappedScratchFile

        init(_ base: MappedScratchFile) { self.base = base }

        var contents: Bytes {
            unsafe Bytes(self.base.contents.baseAddress.unsafelyUnwrapped, count: self.base.contents.count)
        }

        func write(_ bytes: Bytes, at offset: Int) throws(QueryError) {
            do {
                try unsafe self.base.write(UnsafeRawBufferPointer(start: bytes.base, count: bytes.count), at: offset)
            } catch {
                throw QueryError(spilling: error)
            }
        }

        func finishWriting() { self.base.finishWriting() }
    }

    /// The amounts of reading between which the pages are unmapped, depending on the memory.
    private static let mappedBytesRange = (8 << 20)...(1 << 30)

    private let directory: String
    private let mappedBytesLimit: Int
    private let mappedBytes = Atomic(0)
    private let files = Mutex<[Entry]>([])

    init(_ directory: String, mappedBytes: Int) {
        self.directory = directory
        self.mappedBytesLimit = min(
            max(mappedBytes, Self.mappedBytesRange.lowerBound),
            Self.mappedBytesRange.upperBound
        )
    }

    func makeFile(capacity: Int) throws(QueryError) -> any RunFile {
        let file: MappedScratchFile
        do { file = try MappedScratchFile(capacity: capacity, in: self.directory) } catch {
            throw QueryError(spilling: error)
        }
        self.files.withLock { $0 = $0.filter { $0.file != nil } + [Entry(file: file)] }
        return File(file)
    }

    func noteRead(_ byteCount: Int) {
        guard self.mappedBytes.add(byteCount, ordering: .relaxed).newValue > self.mappedBytesLimit else { return }
        self.mappedBytes.store(0, ordering: .relaxed)
        for file in self.files.withLock({ $0.compactMap(\.file) }) { file.unmapPages() }
    }
}

extension QueryError {
    fileprivate init(spilling error: EnvironmentError) {
        self.init(
            error.reason == .noSpace ? "disk-full" : "spill-failed",
            "the rows of a materialized view exceed the memory and cannot be written to disk: \(error)",
            help: "free space in the spill directory, or start the node with TMPDIR on another disk",
            cause: .permanent
        )
    }
}
