package import ConnectorKit
internal import Locks

/// One version of an object, which is read in ranges.
final class ObjectFile: RemoteFile {
    private struct Held: Prefetch {
        let segments: [ObjectFiles.Segment]

        var isComplete: Bool { self.segments.allSatisfy { $0.bytes.result != nil } }
    }

    let object: ObjectVersion
    let store: any ObjectStore

    /// The bytes of the name and version, because Swift treats different spellings of an accent as equal.
    let identity: [UInt8]
    fileprivate let files: ObjectFiles

    init(_ object: ObjectVersion, in store: any ObjectStore, files: ObjectFiles) {
        (self.object, self.store, self.files) = (object, store, files)
        self.identity = Array("\(store.name(of: ""))\0\(object.key)\0\(object.splitVersion)".utf8)
    }

    var byteCount: Int64 { self.object.byteCount }
    var version: String { self.object.splitVersion }
    var remote: (any RemoteFile)? { self }

    func prefetch(_ ranges: [Range<Int64>]) -> any Prefetch {
        Held(segments: self.files.segments(covering: ranges, of: self))
    }

    func sequential(upTo end: Int64, readerCount: Int) -> any RandomAccessFile {
        SequentialFile(self, end: min(end, self.byteCount), readerCount: max(readerCount, 1))
    }

    func read(at offset: Int64, into buffer: UnsafeMutableRawBufferPointer) throws(ConnectorError) {
        unsafe try self.read(at: offset, into: buffer) { self.files.segments(covering: [$0], of: self) }
    }

    fileprivate func read(
        at offset: Int64,
        into buffer: UnsafeMutableRawBufferPointer,
        from segments: (Range<Int64>) -> [ObjectFiles.Segment]
    ) throws(ConnectorError) {
        guard buffer.count > 0 else { return }
        guard offset >= 0, Int64(buffer.count) <= self.byteCount - offset else {
            let name = self.store.name(of: self.object.key)
            let message = "cannot read '\(name)' at byte \(offset): it has only \(self.byteCount) bytes"
            throw ConnectorError(.user, retry: .never, message + "; check that it is complete")
        }
        let wanted = offset..<offset + Int64(buffer.count)
        for segment in segments(wanted) where segment.range.overlaps(wanted) {
            let part = wanted.clamped(to: segment.range)
            let space = unsafe buffer[Int(part.lowerBound - offset)..<Int(part.upperBound - offset)]
            unsafe try segment.bytes.wait().copy(
                from: Int(part.lowerBound - segment.range.lowerBound),
                into: UnsafeMutableRawBufferPointer(rebasing: space)
            )
        }
    }
}

/// A view of an object whose read-ahead grows with the bytes read, so that a sample fetches little.
private final class SequentialFile: RandomAccessFile {
    private struct Window {
        var range: Range<Int64> = 0..<0
        var segments: [ObjectFiles.Segment] = []
        var consumedBytes: Int64 = 0
    }

    /// The number of bytes after which a reader is assumed to read the whole range.
    private static let sampleBytes: Int64 = 1 << 20
    private static let growthFactor: Int64 = 16

    private let file: ObjectFile
    private let end: Int64
    private let readerCount: Int
    private let window = Mutex(Window())

    init(_ file: ObjectFile, end: Int64, readerCount: Int) {
        (self.file, self.end, self.readerCount) = (file, end, readerCount)
    }

    var byteCount: Int64 { self.file.byteCount }

    func read(at offset: Int64, into buffer: UnsafeMutableRawBufferPointer) throws(ConnectorError) {
        unsafe try self.file.read(at: offset, into: buffer) { wanted in
            self.window.withLock { window in
                self.move(&window, to: wanted)
                window.consumedBytes += Int64(wanted.count)
                return window.segments
            }
        }
    }

    private func move(_ window: inout Window, to wanted: Range<Int64>) {
        let budget = ReadAhead.current.map { $0.byteLimit / max($0.openCount, 1) } ?? ReadAhead.byteLimitDefault
        let isSample = window.consumedBytes < Self.sampleBytes
        let grown =
            window.consumedBytes < ReadAhead.headBytes
            ? 0 : isSample ? Self.sampleBytes : Self.growthFactor * window.consumedBytes
        let length = max(min(grown, Int64(budget / self.readerCount)), ReadAhead.headBytes)
        let limit = wanted.upperBound <= self.end ? self.end : self.byteCount
        let target = max(min(wanted.lowerBound + length, limit), wanted.upperBound)
        // The window moves in steps, so that each step is one large request.
        let step = isSample ? length : min(length / 2, RangePlan.requestBytesLimit)
        let needed = max(min(wanted.lowerBound + length - step, limit), wanted.upperBound)
        guard wanted.lowerBound < window.range.lowerBound || needed > window.range.upperBound else { return }
        let next = window.range.upperBound + step
        window.range = wanted.lowerBound..<(next >= needed ? min(target, next) : target)
        window.segments = self.file.files.segments(covering: [window.range], of: self.file)
    }
}

extension ReadAhead {
    /// The number of leading bytes from which the kind of a file is detected.
    package static let headBytes: Int64 = 64 << 10

    /// The number of bytes that a reader of records usually needs from the start of a file, and after a split.
    package static let marginBytes: Int64 = 320 << 10

    /// Returns the bytes that are needed to read the records that start in a range of bytes.
    package static func ranges(ofRecordsFrom start: Int64, to end: Int64) -> [Range<Int64>] {
        [0..<self.marginBytes, start - self.headBytes..<max(start, end) + self.marginBytes]
    }

    /// Fetches the expected splits, which are ranges of bytes.
    package func fillRecords(from resource: String, of source: any FileSource) {
        self.fill(from: resource) { split in
            guard let file = try? source.openFile(split.resource).remote else { return nil }
            let end = self.isSampling ? split.start : min(split.end ?? .max, file.byteCount)
            return Request(file, Self.ranges(ofRecordsFrom: split.start, to: end))
        }
    }

    /// Calls `body` for each split, while the first bytes of the files of later splits are being fetched.
    package static func visitHeads<Failure: Error>(
        _ splits: [Split],
        of source: any FileSource,
        _ body: (Split) throws(Failure) -> Void
    ) throws(Failure) {
        let readAhead = ReadAhead()
        try readAhead.visit(splits) { split throws(Failure) in
            readAhead.fill(from: split.resource) { next in
                (try? source.openFile(next.resource).remote).map { Request($0, [0..<Self.headBytes]) }
            }
            try body(split)
        }
    }

    /// Creates the read-ahead of one of several readers, which together use at most an eighth of `memoryBytes`.
    package convenience init(memoryBytes: Int64, readerCount: Int) {
        self.init(byteLimit: min(max(Int(memoryBytes) / 16 / max(readerCount, 1), 1 << 20), 64 << 20))
    }
}
