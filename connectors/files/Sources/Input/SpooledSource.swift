package import ConnectorKit
internal import CoreTypes
private import Glibc
private import Locks
internal import PathCalls

/// A temporary file that holds the contents of a pipe.
///
/// The file has no name, so it disappears when the process exits.
final class Spool: RandomAccessFile {
    /// The spooled copies, keyed by pipe name.
    ///
    /// They are kept because a pipe cannot be read twice.
    private static let made = Mutex<[String: Spool]>([:])

    private static let blockBytes = 256 << 10

    let file: OpenFile
    let byteCount: Int64

    /// Returns the spooled copy of a pipe, calling `open` to get the pipe's descriptor on first use.
    static func of(_ name: String, open: () throws(ConnectorError) -> Int32) throws(ConnectorError) -> Spool {
        if let known = self.made.withLock({ $0[name] }) { return known }
        let descriptor = try open()
        let directory = unsafe getenv("TMPDIR").map { unsafe String(cString: $0) } ?? "/tmp"
        do {
            let spool = try Spool(copying: OpenFile(pipe: descriptor, name: name, headLength: 1), in: directory)
            self.made.withLock { $0[name] = spool }
            return spool
        } catch {
            throw error.error("copy \(name) to a temporary file in '\(directory)' (TMPDIR)")
        }
    }

    private init(copying pipe: consuming OpenFile, in directory: String) throws(SystemFailure) {
        let path = FileFinder.join(directory.isEmpty ? "/tmp" : directory, OutputDirectory.newStageName())
        let file = try OpenFile(duplicating: OpenFile(creatingPrivate: path), path: pipe.path)
        _ = PathCalls.unlink(path)
        let block = UnsafeMutableRawBufferPointer.allocate(byteCount: Self.blockBytes, alignment: 64)
        defer { unsafe block.deallocate() }
        var total: Int64 = 0
        while case let count = try unsafe pipe.read(at: total, into: block), count > 0 {
            try unsafe file.write(UnsafeRawBufferPointer(rebasing: block[0..<count]))
            total += Int64(count)
        }
        self.file = file
        self.byteCount = total
    }

    func read(at offset: Int64, into buffer: UnsafeMutableRawBufferPointer) throws(ConnectorError) {
        try unsafe self.file.fill(buffer, at: offset)
    }
}

/// A source that reads the spooled copy of a pipe as a single split.
struct SpooledSource: FileSource {
    let spool: Spool
    let encoding: TextEncoding?

    var summary: String { self.spool.file.path }

    func openFile(_ resource: String) throws(ConnectorError) -> any RandomAccessFile { self.spool }

    func enumerateSplits(framing: Framing, targetBytes: Int64) throws(ConnectorError) -> [Split] {
        [Split(id: SplitID(rawValue: 0), resource: self.summary, start: 0, end: nil, weightBytes: self.spool.byteCount)]
    }

    func makeReader(for split: Split, framing: Framing) throws(ConnectorError) -> any SourceReader {
        let (status, content): (FileStatus, FileContent)
        do {
            status = try self.spool.file.status()
            content = try SplitOpening.content(of: self.spool.file, encoding: self.encoding)
        } catch {
            throw error.error("read \(self.summary)")
        }
        let opening = SplitOpening(split: split, framing: framing, encoding: self.encoding)
        return try opening.makeReader(self.duplicate(), status, content)
    }

    private func duplicate() throws(ConnectorError) -> OpenFile {
        do {
            return try OpenFile(duplicating: self.spool.file, path: self.summary)
        } catch {
            throw error.error("read \(self.summary)")
        }
    }
}

extension StandardInputSource: CapableSource {
    var sourceCapabilities: SourceCapabilities { .init { $0.variants.spooled = self.spooled } }

    func spooled() throws(ConnectorError) -> any Source {
        let spool = try Spool.of(StandardInput.name) { () throws(ConnectorError) in
            try StandardInput.checkIsPiped()
            try StandardInput.take(for: "a query")
            return try StandardInput.open()
        }
        return SpooledSource(spool: spool, encoding: self.encoding)
    }
}

extension FilesSource {
    package func spooled() throws(ConnectorError) -> any Source {
        guard self.remote == nil, self.patterns.count == 1, let path = self.patterns.first, NamedPipe.exists(at: path)
        else { return self }
        guard self.delimiter == nil else {
            let message =
                "cannot read the pipe '\(path)' with :delimiter in this job; write its content to a file first"
            throw ConnectorError(.user, retry: .never, message)
        }
        let spool = try Spool.of(path) { () throws(ConnectorError) in try NamedPipe.openAndWait(path) }
        return SpooledSource(spool: spool, encoding: self.encoding)
    }
}
